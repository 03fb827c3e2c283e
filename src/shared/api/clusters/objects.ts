/**
 * The names of the objects of named clusters. They begin with the name of the deployment's own
 * cluster (EDGETCD_CLUSTER), like those of its members, so that deployments with other names have
 * other clusters. A member's object is named `<cluster>/<member>`.
 */

const FOLDER = '/clusters';

/** The member that a named cluster always has. The gateway finds the cluster there. */
export const FIRST_MEMBER = 'm1';

/** The first part of the names of a cluster's objects. */
export function clusterPath(deployment: string, name: string): string {
  return `${deployment}${FOLDER}/${name}`;
}

/** The object that lists the named clusters: a cluster of one member. */
export function directoryObject(deployment: string): string {
  return `${deployment}${FOLDER}/directory`;
}

/** The place of an object among the clusters of its deployment, by its name. */
export type ObjectRole =
  | { readonly kind: 'member' }
  | { readonly kind: 'directory' }
  | {
      readonly kind: 'named';
      readonly deployment: string;
      readonly cluster: string;
      readonly member: string;
    };

export function roleOf(objectName: string): ObjectRole {
  // The name of a cluster may be "clusters".
  const [, deployment, cluster, member] =
    /^(.*)\/clusters\/([^/]+)\/([^/]+)$/.exec(objectName) ?? [];
  if (deployment !== undefined && cluster !== undefined && member !== undefined) {
    return { kind: 'named', deployment, cluster, member };
  }
  return { kind: objectName.endsWith(directoryObject('')) ? 'directory' : 'member' };
}
