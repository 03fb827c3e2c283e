import { replicaOf } from '../../../shared/api/placement/replicas.ts';
import type { MemberBindings } from '../../settings/bindings.ts';
import { ObjectPlatform } from '../platform/object_platform.ts';
import { objectName } from '../platform/object_role.ts';
import { ReplicaObject } from '../replica/replica_object.ts';
import { MemberObject } from './member_object.ts';

export type { MemberObject, ReplicaObject };

/** The member or the replica that the name of the object stands for. */
export function roleOf(ctx: DurableObjectState, env: MemberBindings): MemberObject | ReplicaObject {
  const platform = new ObjectPlatform(ctx);
  const place = replicaOf(objectName(platform));
  return place ? new ReplicaObject(platform, env, place) : new MemberObject(platform, env);
}
