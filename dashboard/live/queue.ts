// A queue as the REST interface shows it.

export interface Rate {
  rate: number;
}

export interface QueueRow {
  arguments?: Record<string, unknown>;
  name: string;
  vhost: string;
  type: string;
  node: string;
  state: string;
  messages: number;
  messages_ready: number;
  messages_unacknowledged: number;
  messages_ready_details: Rate;
  message_bytes: number;
  consumers: number;
  policy: string | null;
  exclusive?: boolean;
  /** Only a replicated queue has a group. Its `node` is its leader. */
  group?: number;
  members?: string[];
  online?: string[];
  oldest_message_since: number | null;
  message_stats: { publish_details: Rate; deliver_get_details: Rate };
}

/** Says why nobody knows how many messages the queue has; their counts are null then. Undefined: they are known. */
export const uncounted = ({ state }: { state: string }): string | undefined =>
  ({ starting: 'loading', damaged: 'damaged' })[state];

export interface StreamState {
  segments: number;
  first_offset: number;
  next_offset: number;
  reader_lag_max: number;
  reader_lags: number[];
}

export interface QueueDetail extends QueueRow {
  durable: boolean;
  auto_delete: boolean;
  exclusive: boolean;
  arguments: Record<string, unknown>;
  operator_policy: string | null;
  effective_policy_definition: Record<string, unknown>;
  messages_delayed: number;
  messages_dead_waiting: number;
  stream?: StreamState;
}

export interface Consumer {
  id: number;
  /** The messages that it holds. */
  messages_unacknowledged: number;
  consumer_tag: string;
  queue: { name: string; vhost: string };
  ack_required: boolean;
  exclusive: boolean;
  prefetch_count: number;
  active: boolean;
  channel_details: {
    name: string;
    user: string;
    connection_name: string;
    user_provided_name?: string;
    peer_host: string;
    peer_port: number;
  };
}
