import { expect, it } from 'vitest';
import { clusterPath, directoryObject, roleOf } from './objects.ts';

it.each(['edgetcd', 'a/b', 'clusters'])('knows the objects of the deployment %s', (deployment) => {
  const member = `${clusterPath(deployment, 'room-1')}/m1`;
  expect(roleOf(member)).toEqual({ kind: 'named', deployment, cluster: 'room-1', member: 'm1' });
  expect(roleOf(directoryObject(deployment))).toEqual({ kind: 'directory' });
  expect(roleOf(`${deployment}/m1`)).toEqual({ kind: 'member' });
  for (const cluster of ['directory', 'clusters']) {
    const named = roleOf(`${clusterPath(deployment, cluster)}/m1`);
    expect(named).toEqual({ kind: 'named', deployment, cluster, member: 'm1' });
  }
});
