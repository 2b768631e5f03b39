import '../style/tokens.css';
import '../style/base.css';
import '../style/shell.css';
import '../style/parts.css';
import '../style/pages.css';
import '../style/repair.css';
import '../style/supervision.css';
import '../style/following.css';
import '../style/cluster.css';
import { effect, signal } from '@preact/signals';
import { type ComponentType, render } from 'preact';
import { followHealth, leaveHealth } from '../live/health';
import { refresh } from '../live/polled';
import { connect, connection, disconnect } from '../live/socket';
import { Overview } from '../pages/overview';
import { SignIn } from '../pages/sign-in';
import { Empty, Loading, NotAllowed } from '../parts/states';
import { reasonOf } from './api';
import { startKeys } from './keys';
import { startNews } from './news';
import { address, names, startRouter } from './router';
import { isAdministrator, isMonitoring, isPolicymaker, loadSession, me } from './session';
import { Shell } from './shell';

const failure = signal('');

/** A page that is loaded when somebody goes there. */
function later(load: () => Promise<ComponentType>): ComponentType {
  const loaded = signal<ComponentType | null>(null);
  let isAsked = false;
  return () => {
    if (!isAsked) {
      isAsked = true;
      load().then(
        page => {
          loaded.value = page;
        },
        () => {
          isAsked = false;
          failure.value = 'This page failed to load. Reload it.';
        },
      );
    }
    const Found = loaded.value;
    return Found ? <Found /> : <Loading />;
  };
}

const Supervision = later(() => import('../pages/supervision').then(module => module.Supervision));
const tables = () => import('../pages/tables');
const Queues = later(() => tables().then(module => module.Queues));
const Queue = later(() => tables().then(module => module.Queue));
const Bin = later(() => tables().then(module => module.Bin));
const Exchanges = later(() => tables().then(module => module.Exchanges));
const ExchangePage = later(() => tables().then(module => module.ExchangePage));
const Connections = later(() => tables().then(module => module.Connections));
const ConnectionPage = later(() => tables().then(module => module.ConnectionPage));
const Streams = later(() => tables().then(module => module.Streams));
const StreamPage = later(() => tables().then(module => module.StreamPage));
const Topics = later(() => tables().then(module => module.Topics));
const TopicPage = later(() => tables().then(module => module.TopicPage));
const Groups = later(() => tables().then(module => module.Groups));
const GroupPage = later(() => tables().then(module => module.GroupPage));
const Transactions = later(() => tables().then(module => module.Transactions));
const TransactionPage = later(() => tables().then(module => module.TransactionPage));
const Trace = later(() => tables().then(module => module.Trace));
const Actors = later(() => tables().then(module => module.Actors));
const Services = later(() => tables().then(module => module.Services));
const Workflows = later(() => tables().then(module => module.Workflows));
const Flow = later(() => tables().then(module => module.Flow));
const Links = later(() => tables().then(module => module.Links));
const Cluster = later(() => tables().then(module => module.Cluster));
const Access = later(() => tables().then(module => module.AccessPage));
const Policies = later(() => tables().then(module => module.Policies));
const Events = later(() => tables().then(module => module.Events));

function Page() {
  const [first, second] = names.value;
  const needs = (tag: 'monitoring' | 'administrator', name: string, Wanted: ComponentType) =>
    (tag === 'monitoring' ? isMonitoring : isAdministrator).value ? <Wanted /> : <NotAllowed page={name} tag={tag} />;
  switch (first) {
    case '':
      return isMonitoring.value ? <Overview /> : <Queues />;
    case 'supervision':
      return needs('monitoring', 'Supervision', Supervision);
    case 'flow':
      return needs('monitoring', 'Flow', Flow);
    case 'queues':
      return second === undefined ? <Queues /> : <Queue key={address.value.path} />;
    case 'bin':
      return <Bin />;
    case 'exchanges':
      return second === undefined ? <Exchanges /> : <ExchangePage key={address.value.path} />;
    case 'connections':
      return second === undefined ? <Connections /> : <ConnectionPage key={address.value.path} />;
    case 'streams':
      return second === undefined ? <Streams /> : <StreamPage key={address.value.path} />;
    case 'topics':
      return second === undefined ? <Topics /> : <TopicPage key={address.value.path} />;
    case 'consumer-groups':
      return second === undefined ? <Groups /> : <GroupPage key={address.value.path} />;
    case 'transactions':
      return second === undefined ? <Transactions /> : <TransactionPage key={address.value.path} />;
    case 'trace':
      return needs('administrator', 'Trace', Trace);
    case 'actors':
      return needs('monitoring', 'Durable actors', Actors);
    case 'services':
      return needs('monitoring', 'Services', Services);
    case 'workflows':
      return needs('monitoring', 'Workflows', Workflows);
    case 'links':
      return isPolicymaker.value ? <Links /> : needs('monitoring', 'Shovels and federation', Links);
    case 'cluster':
      return needs('monitoring', 'Nodes', Cluster);
    case 'access':
      return needs('administrator', 'Access', Access);
    case 'policies':
      return <Policies />;
    case 'events':
      return needs('monitoring', 'Events', Events);
    default:
      return (
        <Empty title="Page not found">
          <p>
            <a href="/">Go to the overview</a>
          </p>
        </Empty>
      );
  }
}

function App() {
  if (failure.value) return <Empty title={failure.value} />;
  if (me.value === undefined) return null;
  return me.value === null ? (
    <SignIn />
  ) : (
    <Shell>
      <Page />
    </Shell>
  );
}

async function begin(): Promise<void> {
  try {
    await loadSession();
    failure.value = '';
  } catch (error) {
    failure.value = `${reasonOf(error)}. Retrying every few seconds.`;
    setTimeout(begin, 2000);
  }
}

startRouter();
startKeys();
startNews();
effect(() => {
  if (me.value) {
    connect();
    followHealth();
  } else {
    leaveHealth();
    disconnect();
  }
});
connection.subscribe(({ state }) => {
  if (state === 'open') refresh();
});
void begin();
render(<App />, document.getElementById('app')!);
