export type { Problem } from './network.js';
export type { TakenMessage } from './test-calls.js';
export {
  type DeployOptions,
  type FaultOptions,
  type TestNode,
  type TestOptions,
  type TestUser,
  testNode,
} from './test-node.js';
