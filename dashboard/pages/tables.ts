// The pages that are made of tables. They share most of their code, so the browser gets them in one piece.

export { AccessPage } from './access';
export { Actors } from './actors';
export { Bin } from './bin';
export { Cluster } from './cluster';
export { ConnectionPage, Connections } from './connections';
export { GroupPage, Groups } from './consumer-groups';
export { Events } from './events';
export { ExchangePage, Exchanges } from './exchanges';
export { Flow } from './flow';
export { Links } from './links';
export { Policies } from './policies';
export { Queue } from './queue';
export { Queues } from './queues';
export { Services } from './services';
export { StreamPage } from './stream';
export { Streams } from './streams';
export { TopicPage, Topics } from './topics';
export { Trace } from './trace';
export { TransactionPage, Transactions } from './transactions';
export { Workflows } from './workflows';
