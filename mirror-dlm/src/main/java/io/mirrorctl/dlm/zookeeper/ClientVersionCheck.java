package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.dlm.store.StoreException;
import org.apache.zookeeper.KeeperException;

/** Rejects an application's ZooKeeper or Curator library that is too old for the store. */
final class ClientVersionCheck {
  private ClientVersionCheck() {}

  /**
   * Links the newest part of ZooKeeper's client that the store uses. Otherwise, it would first be
   * needed in a callback, whose failure reaches no caller.
   *
   * @throws LinkageError if the client lacks that part
   */
  static void run() {
    var _ = KeeperException.Code.THROTTLEDOP.intValue();
  }

  static StoreException failure(LinkageError cause) {
    return new StoreException(
        "the ZooKeeper or Curator library on the class path is too old or incomplete (%s); use at least Curator 5.2.0 and ZooKeeper 3.7.0"
            .formatted(cause),
        cause);
  }
}
