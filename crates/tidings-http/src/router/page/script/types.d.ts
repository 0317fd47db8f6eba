// The shapes that several scripts share. Of the API's answers, they have the fields that the page reads.

/** An entry of `page.json`. */
interface PageNode { name: string; api: string; read_only?: boolean; services?: boolean; shared?: boolean; history?: boolean }

/** The body of an error status. */
interface Refusal { title?: string; code?: string; detail?: string }

interface Member {
  name: string;
  generation_id: number | string;
  address: string;
  state: string;
  drained?: boolean;
  since: number;
  why: string | null;
  heard_from: string | null;
  silent_for: number | null;
  run: string | null;
  software: string | null;
  phi: number | null;
  heartbeat: number;
  max_version: number;
  last_gc_version: number;
  keys: number;
  values?: Record<string, string>;
  /** Added by `Present`: it is live, but a problem names it. */
  isImpaired?: boolean;
}

interface Problem {
  code: string;
  severity: "critical" | "warning" | "note";
  service: string | null;
  members: string[];
  text: string;
  cause: string | null;
  at_ms: number | null;
  advice: string;
}

interface MemberList {
  cluster_id: string;
  self: string;
  sequence: number;
  common_keys?: string[];
  problems: { verdict: "ok" | "problems" | "unknown"; now_ms: number; present: Problem[] };
  seeds: { address: string; state: string; failure?: { reason: string } | null }[];
  members: Member[];
}

interface Stats {
  version: string;
  dialect: string;
  carriers: string[];
  encryption: string;
  uptime_ms: number;
  gossip_interval_ms: number;
  phi_threshold: number;
  driver: { bytes_sent: number; bytes_received: number };
}

interface Exchange {
  seq: number;
  peer: string | null;
  address: string;
  direction: string;
  outcome: string;
  ended_ms_ago: number;
  /** Added by `Session`: the node that has reported it. */
  witness: string;
}

interface ListedInstance { member: string; id?: string; state: string; address: string | null; why?: string | null }
interface ListedService extends Record<ServiceCount, number> { name: string; not_serving: ListedInstance[] }
type ServiceCount = "total" | "serving" | "failing" | "drained" | "dead" | "held" | "left" | "invalid";

interface Absence {
  member: string;
  instance: string | null;
  services: string[];
  at_ms: number;
  length_ms: number | null;
  ongoing: boolean;
  times: number;
  cause: string;
  text: string;
}

interface Incident { at_ms: number; text: string; routine: boolean; length_ms: number | null; until_ms: number | null; ongoing: boolean; absences: Absence[] }
interface HistoryPage { now_ms: number; incidents: Incident[]; next_before_ms: number | null }

interface Comparison {
  asked: { name: string; problem: string | null }[];
  sides: string[][];
  differences: { members: string[]; count: number; states: string[] }[];
  left_out: number;
}

type KeyValues = Record<string, { value: string; version: number; status: string; ttl_s?: number }>;
type SharedValues = Record<string, { value: string; stamp: number | string }>;

/** A server-sent event. A keep-alive has an id, but no data. */
interface StreamEvent { id: string | null; kind: string; data: EventData | null }

interface EventData {
  name?: string;
  at_ms?: number;
  key?: string;
  value?: string;
  previous?: { value: string } | null;
  fetched?: boolean;
  reachable?: number;
  known?: number;
  dialect?: string;
  missed?: number | null;
}

/** One poll of a session. */
interface Seen extends MemberList {
  services: { synced: boolean; services: ListedService[] } | null;
  ongoing: HistoryPage | null;
  stats: Stats;
  exchanges: Exchange[];
}

/** What a session asks of the page, and tells it. */
interface Listener {
  /** Returns further parameters for `/v1/members`, each after an `&`. */
  query(): string;
  saw(seen: Seen): void;
  heard(event: StreamEvent): void;
  /** Follows each attempt to read events. */
  readEvents(error: Error | null): void;
}

interface Instance { service: string; id: string; member: string; state: string; address: string | null; why: string | null; at: number | null }
interface Service extends ListedService { named: Instance[]; severity?: Problem["severity"] }

/** Content of an element. */
type Part = Node | string;

/** A sentence in a list. `since` is in seconds, and follows `said`. */
interface Entry { mark: string; said: Part[]; since?: number | null; more?: string; advice?: string }

/** How `showEach` tells items apart, and updates what changes by the second, which `identify` leaves out. */
interface Upkeep<Item> { identify?(item: Item): unknown; tick?(child: HTMLElement, item: Item): unknown }

/** What the table of members and the picture need besides the members. */
interface Viewpoint { self: string; threshold: number }

/** A row of a key table. `details` are the texts of the two columns after the value. */
interface KeyEntry {
  key: string;
  value: string;
  details: string[];
  /** By the clock of `performance.now`. */
  expiresAt?: number;
  /** It is folded away. */
  isInternal?: boolean;
  /** It cannot be deleted. */
  isFixed?: boolean;
}

interface LogEntry { isKey: boolean; isAlways: boolean; element: HTMLElement }

interface Column { by: string; head?: string; kind?: string; says?(member: Member, table: Viewpoint): string }

interface ChartKind {
  series: { name: string; label: string }[];
  unit(value: number): string;
  /** The minimum range of the y axis. */
  least: number;
  /** Formats the ARIA label. */
  says(latest: (number | null)[]): string;
}

/** The value of each series at one time. */
interface Sample { at: number; numbers: (number | null)[] }
interface Limit { value: number; label: string }

interface Point { x: number; y: number }
/** An exchange between two members, from the one that dialled. */
interface Edge { from: string; to: string; went: boolean; ago: number }
interface Line { from: string; to: string; went: boolean; at: number }
interface Dot { from: string; to: string; start: number }
interface Place extends Point { angle?: number }
interface Label extends Point { wide: number }
