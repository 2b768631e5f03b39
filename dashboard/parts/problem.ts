// Each problem gets a sentence, and a place where one mends it. The node decides what is a problem.

import { link } from '../app/link';
import { activityOf, actorLabel } from '../live/names';
import type { Problem } from '../live/protocol';
import { count, counted, printable, shortened } from './words';

export interface ToldProblem {
  title: string;
  detail: string;
  /** Where to look. */
  href: string | null;
  look: string;
  /** The path of an actor that can be started again from here. */
  restart: string | null;
}

/** The names in an actor's path, without escapes. */
export function namesIn(path: string): string[] {
  return path
    .split('/')
    .filter(Boolean)
    .map(name => {
      try {
        return decodeURIComponent(name);
      } catch {
        return name;
      }
    });
}

/** "order/81734", "queue orders": what a person calls the actor. */
export function actorName(path: string): string {
  const [area, second, third, ...rest] = namesIn(path);
  if (area === undefined) return 'the node';
  if (activityOf(path)) return shortened(actorLabel(path));
  if ((area === 'actors' || area === 'user') && second !== undefined) {
    return shortened([second, third, ...rest].filter(Boolean).join('/'));
  }
  if (area === 'vhosts' && third === 'queues' && rest.length > 0) return `queue ${shortened(rest.join('/'))}`;
  if (area === 'vhosts' && second !== undefined) {
    return third === undefined ? `virtual host ${shortened(second)}` : `${third} of ${shortened(second)}`;
  }
  return shortened([area, second, third, ...rest].filter(Boolean).at(-1)!);
}

/** Many fail alike: those of the same kind, or in the same group. */
function alike(problem: Problem): string {
  const [area, second] = namesIn(problem.path ?? '');
  if (activityOf(problem.path ?? ''))
    return `${count(problem.count ?? 1)} queues of the activity ${shortened(second!, 30)}`;
  const group = (area === 'actors' || area === 'user') && second ? ` ${shortened(second, 30)} actors` : ' actors';
  return `${count(problem.count ?? 1)}${group}`;
}

export const supervisionOf = (path: string): string => `/supervision?actor=${encodeURIComponent(path)}`;

/** A group of a program that has used up its restarts is no longer in the tree. */
export const hasLeftTheTree = ({ code, reason }: Problem): boolean =>
  code === 'given_up' && reason.startsWith('the group has ended');

export function tell(problem: Problem): ToldProblem {
  const inCluster = { detail: printable(problem.reason), href: '/cluster', look: 'See the cluster', restart: null };
  if (problem.code === 'no_majority') return { ...inCluster, title: 'The cluster has no majority' };
  if (problem.code === 'node_down') return { ...inCluster, title: `${shortened(problem.path ?? '', 40)} is down` };
  if (problem.code === 'forgotten') return { ...inCluster, title: 'This node is not serving clients' };
  if (problem.code === 'standby_promoted') return { ...inCluster, title: 'A standby was promoted' };
  if (problem.code === 'clock_skew') {
    return { ...inCluster, title: `Clock skew on ${shortened(problem.path ?? '', 40)}` };
  }
  const groups = counted(problem.count ?? 1, 'Raft group');
  if (problem.code === 'no_leader') return { ...inCluster, title: `No leader for ${groups}` };
  if (problem.code === 'few_replicas') return { ...inCluster, title: `Replicas are missing in ${groups}` };
  if (problem.code === 'one_replica') return { ...inCluster, title: `Only one replica in ${groups}` };
  if (problem.code === 'stalled') return { ...inCluster, title: 'Replicated work stands still' };
  if (problem.code === 'unreplicated') return { ...inCluster, title: 'Durable queues wait for their copies' };
  if (problem.code === 'link_relayed') return { ...inCluster, title: 'A link between two nodes is cut' };
  const told = tellOfNode(problem);
  if (!problem.node || problem.vhost) return told;
  // Several nodes may have an actor with this path.
  const href = told.href?.startsWith('/supervision')
    ? supervisionOf(`${problem.node}:${problem.path ?? '/'}`)
    : told.href;
  return { ...told, title: `${told.title} on ${shortened(problem.node, 40)}`, href };
}

function tellOfNode(problem: Problem): ToldProblem {
  const path = problem.path ?? '/';
  const many = (problem.count ?? 1) > 1;
  const seen = { href: supervisionOf(path), look: 'Inspect', restart: null };
  const detail = printable(problem.reason);
  const vhost = problem.vhost ?? '/';
  const queue = shortened(path, 40) + (vhost === '/' ? '' : ` (${shortened(vhost, 20)})`);
  const others = many ? ` and ${counted((problem.count ?? 1) - 1, 'more queue')}` : '';
  const inQueue = { ...seen, href: link('queues', vhost, path), detail };
  const activity = activityOf(path);
  switch (problem.code) {
    case 'memory':
    case 'disk':
      return {
        title: detail.endsWith('drill')
          ? `Publishers are blocked: ${problem.code} alarm drill`
          : problem.code === 'memory'
            ? 'Publishers are blocked: memory is low'
            : 'Publishers are blocked: the disk is almost full',
        detail: detail.endsWith('drill')
          ? 'An operator raised this alarm. Consumers are not affected.'
          : 'Consumers keep running, which frees space.',
        href: '/queues?sort=-bytes',
        look: 'The largest queues',
        restart: null,
      };
    case 'quota':
      return {
        ...seen,
        title: 'Publishers are throttled by a quota',
        detail,
        href: '/access?see=vhosts',
        look: 'See the quotas',
      };
    case 'given_up':
      if (hasLeftTheTree(problem))
        return { ...seen, title: `${actorName(path)} has failed permanently`, detail: `${detail}; ${problem.remedy}` };
      return many
        ? { ...seen, title: `${alike(problem)} have failed permanently with the same error`, detail }
        : { ...seen, title: `${actorName(path)} has failed permanently`, detail, restart: path };
    case 'unable':
      return {
        ...seen,
        title: many ? `${alike(problem)} cannot read their states` : `${actorName(path)} cannot read its state`,
        detail,
      };
    case 'handler_stuck':
      return {
        ...seen,
        title: many ? `${alike(problem)} are stuck in a handler` : `${actorName(path)} is stuck in a handler`,
        detail,
      };
    case 'failing':
      if (activity)
        return { ...seen, title: `The activity ${shortened(activity.kind)} is failing and retrying`, detail };
      return {
        ...seen,
        title: many
          ? `${alike(problem)} are failing with the same error`
          : `${actorName(path)} is failing and retrying`,
        detail,
      };
    case 'unknown_type':
      return { ...seen, title: `Messages are waiting for a program that handles their type`, detail };
    case 'compensation_failed':
    case 'run_failed':
    case 'workflow_stopped': {
      const [state, what] = {
        compensation_failed: ['compensation_failed', 'a failed compensation'],
        run_failed: ['failed', 'failed unnoticed'],
        workflow_stopped: ['stopped', 'stopped'],
      }[problem.code];
      const [, kind = '', ...id] = namesIn(path);
      return {
        ...seen,
        href: many ? `${link('workflows', kind)}?state=${state}` : link('workflows', kind, id.join('/')),
        look: many ? 'See the runs' : 'See the run',
        title: many
          ? `${count(problem.count!)} runs of ${shortened(kind, 30)} have ${what}`
          : `The run ${actorName(path)} has ${what}`,
        detail,
      };
    }
    case 'limit_paused':
    case 'schedule_failing': {
      const [noun, what] = problem.code === 'limit_paused' ? ['limit', 'paused'] : ['schedule', 'failing'];
      const item = namesIn(path).slice(2).join('/');
      return {
        ...seen,
        href: `/workflows?${new URLSearchParams({ view: `${noun}s`, item })}`,
        look: `See the ${noun}`,
        title: `The ${noun} ${shortened(item)} is ${what}`,
        detail,
      };
    }
    case 'no_worker':
    case 'release_fallback':
    case 'worker_stuck': {
      const what = {
        no_worker: 'is waiting for a worker',
        release_fallback: 'has fallen back to another release',
        worker_stuck: 'has a worker with stuck tasks',
      }[problem.code];
      const title = `The service ${shortened(namesIn(path)[1] ?? '')} ${what}`;
      return { ...seen, href: null, title, detail: `${detail}. To fix this, ${problem.remedy}.` };
    }
    case 'unread_signal':
    case 'stalled_run': {
      const what = problem.code === 'stalled_run' ? 'has stalled' : 'has not read a message';
      return {
        ...seen,
        href: null,
        title: `A run of ${shortened(namesIn(path)[1] ?? '')} ${what}`,
        detail: `${detail.replace(new RegExp(`^.*? ${what}: `), '')}. To fix this, ${problem.remedy}.`,
      };
    }
    case 'index_incomplete': {
      const name = namesIn(path).slice(1);
      return {
        ...seen,
        href: `/actors?name=${encodeURIComponent(`${name[0]}/`)}&actor=${encodeURIComponent(name.join('/'))}`,
        look: many ? 'See one of them' : 'See the actor',
        title: `Indexes and lists of ${shortened(name[0] ?? '', 30)} omit ${counted(problem.count ?? 1, 'actor')}`,
        detail: `${detail}. To fix this, ${problem.remedy}.`,
      };
    }
    case 'held_copy':
      return {
        ...seen,
        href: null,
        title: 'This restored copy holds its links and schedules',
        detail: `They start on request: ${problem.remedy}.`,
      };
    case 'link':
      return {
        ...seen,
        title: `${many ? `${count(problem.count!)} shovels or upstreams are` : 'A shovel or upstream is'} not forwarding messages`,
        detail,
        href: '/links',
      };
    case 'partition': {
      const [, where = '', , name = ''] = namesIn(path);
      return {
        ...seen,
        title: `The partition ${shortened(name)} needs attention`,
        detail,
        href: link('topics', where, name.replace(/-\d+$/, '')),
        look: 'See the topic',
      };
    }
    case 'transaction':
      return {
        ...seen,
        title: 'A transaction needs attention',
        detail,
        href: '/transactions',
        look: 'See the transactions',
      };
    case 'disk_hangs':
      return { ...seen, title: 'The disk hangs', detail };
    case 'reply_lost':
      return { ...seen, title: 'A run may have lost a reply', detail };
    case 'topic_setting':
      return { ...inQueue, title: 'A topic setting has no effect', href: link('topics', vhost, path) };
    case 'journal':
      return { ...seen, title: 'The store cannot write', detail: `${detail}: ${problem.remedy}` };
    case 'restarts_low':
      return { ...seen, title: `${actorName(path)} is running out of restarts`, detail };
    case 'certificate':
      return { ...seen, href: null, title: detail, detail: `To renew it, ${problem.remedy}.` };
    case 'damaged':
      return { ...inQueue, title: `${queue} is damaged, and has stopped`, detail: `${detail}; ${problem.remedy}` };
    case 'nobody_takes':
      return { ...inQueue, title: `No consumers for ${queue}${others}` };
    case 'session_absent':
      return { ...inQueue, title: `The MQTT client of ${queue}${others} has long been offline` };
    case 'stuck':
      return { ...inQueue, title: `The consumers of ${queue}${others} are not acknowledging` };
    case 'filling':
      return { ...inQueue, title: `${queue}${others} ${many ? 'are' : 'is'} filling up` };
    case 'growing':
      return {
        ...inQueue,
        title: `${queue}${others} ${many ? 'are' : 'is'} growing behind slow consumers`,
        detail: `${detail}. To catch up, ${problem.remedy}.`,
      };
    case 'discarded':
    case 'subscription_refused': {
      const what = problem.code === 'discarded' ? 'Discarded messages' : 'Refused subscriptions';
      const rest = many ? ` and ${count(problem.count! - 1)} more` : '';
      return {
        ...inQueue,
        href: problem.vhost ? inQueue.href : null,
        title: `${what} of ${problem.vhost ? queue : shortened(path, 80)}${rest}`,
        detail: `${detail}. To prevent this, ${problem.remedy}.`,
      };
    }
    case 'outbox':
      return {
        ...seen,
        title: detail,
        detail: `To deliver them, ${problem.remedy}.`,
        href: '/cluster',
        look: 'See the cluster',
      };
    case 'dead_letters':
      return {
        ...inQueue,
        title: `${counted(problem.count ?? 1, 'dead letter')} in ${queue}`,
        look: 'Inspect and send back',
      };
    case 'auth_backend':
      return { ...seen, href: null, title: `The login provider for ${shortened(path)} is failing`, detail };
    case 'encryption':
      return { ...seen, href: '/access?see=vhosts', title: 'New data is not encrypted yet', detail };
    default:
      return { ...seen, href: problem.path ? seen.href : null, title: detail, detail: '' };
  }
}

/** The node in one sentence: its worst problem, and how many others there are. */
export function headline(problems: Problem[]): { kind: 'bad' | 'trying' | 'calm'; text: string; rest: string } {
  const worst = problems[0];
  if (!worst) return { kind: 'calm', text: 'All is well', rest: '' };
  const others = problems.length - 1;
  return {
    kind: worst.severity,
    text: tell(worst).title,
    rest: others === 0 ? 'No other problems.' : `${counted(others, 'other problem')}.`,
  };
}

/** All that is wrong, in a few words: "1 actor is given up, 37 try again". */
export function summary(problems: Problem[]): string {
  const sum = (...codes: string[]) =>
    problems.filter(one => codes.includes(one.code)).reduce((all, one) => all + (one.count ?? 1), 0);
  const ended = sum('given_up', 'unable');
  const trying = sum('failing', 'handler_stuck', 'restarts_low');
  const piled = Math.max(sum('nobody_takes', 'session_absent', 'stuck', 'growing'), sum('filling'));
  const down = sum('node_down');
  const parts = [
    sum('no_majority') > 0 && 'no majority',
    down > 0 && `${counted(down, 'node')} ${down === 1 ? 'is' : 'are'} down`,
    sum('no_leader') > 0 && 'queues have no leader',
    sum('journal') > 0 && 'the store cannot write',
    sum('memory', 'disk', 'quota') > 0 && 'publishers are blocked',
    sum('damaged') > 0 && `${counted(sum('damaged'), 'queue')} ${sum('damaged') === 1 ? 'is' : 'are'} damaged`,
    ended > 0 && `${counted(ended, 'actor')} failed permanently`,
    trying > 0 && `${ended > 0 ? count(trying) : counted(trying, 'actor')} ${trying === 1 ? 'is' : 'are'} retrying`,
    sum('workflow_stopped') > 0 && `${counted(sum('workflow_stopped'), 'run')} stopped`,
    sum('no_worker') > 0 && 'workers are missing',
    sum('discarded') > 0 && 'messages were discarded',
    sum('subscription_refused') > 0 && 'subscriptions were refused',
    sum('link') > 0 && `${counted(sum('link'), 'shovel or upstream', 'shovels or upstreams')} down or blocked`,
    piled > 0 && `backlog in ${counted(piled, 'queue')}`,
    sum('dead_letters') > 0 && 'dead letters are waiting',
  ].filter(part => part !== false);
  if (parts.length === 0) return problems.length === 0 ? 'All is well' : counted(problems.length, 'problem');
  const text = parts.slice(0, 2).join(', ');
  return text[0]!.toUpperCase() + text.slice(1);
}
