package io.mirrorctl.dlm.lock;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.dlm.store.Bytes;
import java.util.Map;

/**
 * The result of a successful lock request: the granted mode, and the state of the resource at the
 * time of the grant.
 *
 * @param value the value block, including any write by this request
 * @param generation the generation of the lockspace's view
 * @param version a fencing token, which increases with every change of the resource. A service that
 *     the lock protects can remember the highest token that it has seen and reject lower tokens.
 *     The service is then safe from late requests of earlier lock holders. A grant from a node's
 *     cache can have a lower token than another node's earlier grant in {@link LockMode#NL}.
 * @param notes the notes that the other owners attached to their requests, by slot
 */
@Api
public record Grant(
    LockMode mode, ValueBlock value, long generation, long version, Map<Integer, Bytes> notes) {
  public Grant {
    notes = Map.copyOf(notes);
  }
}
