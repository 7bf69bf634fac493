package io.mirrorctl.dlm.zookeeper;

import com.google.common.collect.ImmutableMap;
import io.mirrorctl.dlm.store.StoreException;
import org.apache.zookeeper.KeeperException;

/** Rejects an application's ZooKeeper, Curator or Guava library if it is too old for the store. */
final class ClientVersionCheck {
  private ClientVersionCheck() {}

  /**
   * Links the newest parts of these libraries that mirrorctl uses. Otherwise, they would first be
   * needed in a callback, whose failure reaches no caller.
   *
   * @throws LinkageError if a library lacks such a part
   */
  static void run() {
    var _ = KeeperException.Code.THROTTLEDOP.intValue();
    var _ = ImmutableMap.builder().buildKeepingLast();
  }

  static StoreException failure(LinkageError cause) {
    return new StoreException(
        "a library on the class path is too old or incomplete (%s); use at least Curator 5.2.0, ZooKeeper 3.7.0 and Guava 31.1"
            .formatted(cause),
        cause);
  }
}
