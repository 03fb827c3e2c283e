/** The etcd release whose API the members serve. Clients and installers choose features by it. */
export const ETCD_VERSION = '3.7.1';

/** The version of a cluster whose members all serve that API. */
export const ETCD_MINOR_VERSION = '3.7.0';

/**
 * The version that members agree on in the log. Every release of edgetcd stores this one. It never
 * decreases, so a higher one would outlast a downgrade: clients get `reportedVersion` instead.
 */
export const ETCD_CLUSTER_VERSION = '3.5.0';

/**
 * The targets of a downgrade. etcd's tools name the minor release before the reported one, and the
 * scripts of our users that before the stored one. Both mean the previous release of edgetcd.
 */
export const DOWNGRADE_TARGETS: readonly string[] = ['3.6.0', '3.4.0'];
