/**
 * What Cloudflare's paid plan of $5 a month charges, by the label `kind` of the metrics: US dollars
 * for a unit, and the units that the plan includes for the whole account each month.
 *
 * Sources, read in December 2026, under https://developers.cloudflare.com:
 * /workers/platform/pricing, /durable-objects/platform/pricing, /r2/pricing, and
 * /observability/pricing for the logs, whose price is of 2026-12-01.
 */
export const prices = {
  /** Requests of clients to the Worker. Its CPU time has a price of its own. */
  worker: { dollars: 0.3 / 1e6, included: 10e6 },
  /** Requests to Durable Objects, alarms among them. */
  requests: { dollars: 0.15 / 1e6, included: 1e6 },
  /** Gigabyte-seconds of objects that are active. */
  duration: { dollars: 12.5 / 1e6, included: 400_000 },
  rows_read: { dollars: 0.001 / 1e6, included: 25e9 },
  rows_written: { dollars: 1 / 1e6, included: 50e6 },
  /** Gigabytes stored for a month. */
  storage: { dollars: 0.2, included: 5 },
  /** Gigabytes of logs. */
  logs: { dollars: 0.25, included: 50 },
  /** Requests that list the bucket of backups or write to it: R2's class A. */
  backups: { dollars: 4.5 / 1e6, included: 1e6 },
} as const;

/** The platform rounds what exceeds the included amount up to a multiple of these units. */
export const billedUnits: { readonly [K in keyof typeof prices]?: number } = {
  requests: 1e6,
  duration: 1e6,
  rows_read: 1e6,
  rows_written: 1e6,
  backups: 1e6,
};

/** How the platform measures these units. */
export const billing = {
  /** The billed memory of an object, whatever it uses. */
  objectGigabytes: 0.128,
  /** Incoming WebSocket messages that are billed as one request; outgoing ones are free. */
  socketMessagesPerRequest: 20,
  /** A month has 30 days in the platform's formulas. */
  monthSeconds: 30 * 24 * 3_600,
  /** An assumption: what the platform adds to each line of the log, and bills. */
  logLineBytes: 1_000,
} as const;

/** How a member keeps its usage. */
export const usageLimits = {
  /** An active member saves its usage this often, so a crash loses at most so much. */
  saveMs: 60_000,
  /** The last hour is kept in parts of this length. */
  partMs: 10 * 60_000,
  partsPerHour: 6,
  /** An object that becomes idle saves its usage if this costs less than a tenth of it. */
  idleSaveDollars: 10 * prices.rows_written.dollars,
  /** What one sample of lone requests stands for: the meter adds a fortieth to their cost. */
  sampleDollars: 40 * prices.rows_written.dollars,
  /** What an instance may leave out after its last save, as a share of all that it has saved. */
  unsampledShare: 0.05,
  /** An instance that was active for longer has served more than a lone request. */
  loneSecondsMax: 0.9,
  /** How far the time of a cluster's last use may lag: a row for each lone read costs too much. */
  lastUseMs: 3_600_000,
  /** How long /metrics waits for a member's usage. Prometheus gives a scrape ten seconds. */
  replyMs: 3_000,
} as const;
