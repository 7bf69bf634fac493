package io.mirrorctl.dlm.member;

import io.mirrorctl.dlm.store.Store;
import java.time.Duration;
import java.util.concurrent.CompletionStage;

/**
 * A factory for sessions with the servers of the store. The implementation decides how to connect.
 */
@FunctionalInterface
public interface CoordinationStoreConnector {
  /**
   * Opens a new session. The session's futures complete, and its change notifications are
   * delivered, on the event loop that this node's membership layer uses.
   *
   * @param sessionTimeout the timeout to request; the timeout that the servers grant takes
   *     precedence
   * @return a stage that fails with {@link io.mirrorctl.dlm.store.StoreException} if no session can
   *     be opened. If a retry would also fail, the exception's kind marks the failure as permanent,
   *     and the join fails. After a failure that is not permanent, this method is called again
   *     until the join times out
   */
  CompletionStage<Store> connect(Duration sessionTimeout);
}
