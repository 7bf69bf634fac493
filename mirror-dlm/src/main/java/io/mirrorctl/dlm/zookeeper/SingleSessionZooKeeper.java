package io.mirrorctl.dlm.zookeeper;

import java.io.IOException;
import java.util.List;
import org.apache.zookeeper.AsyncCallback.MultiCallback;
import org.apache.zookeeper.MultiOperationRecord;
import org.apache.zookeeper.MultiResponse;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.OpResult;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ZKClientConfig;
import org.apache.zookeeper.proto.ReplyHeader;
import org.apache.zookeeper.proto.RequestHeader;

/**
 * A ZooKeeper client that is bound to a single session. Commits use this client instead of Curator,
 * because Curator could send them on a newer session than the store's own.
 */
@SuppressWarnings("try") // ZooKeeper declares that close() may throw InterruptedException.
final class SingleSessionZooKeeper extends ZooKeeper {

  /** A callback that receives the outcome of a transaction. */
  interface CommitCallback {
    /**
     * Receives the outcome on ZooKeeper's event thread.
     *
     * @param code a value of {@link org.apache.zookeeper.KeeperException.Code}
     * @param zxid the ID of the transaction, if it was committed
     * @param results the results of the operations, or null if there was no response
     */
    void onResult(int code, long zxid, List<OpResult> results);
  }

  SingleSessionZooKeeper(
      String connectString,
      int sessionTimeout,
      Watcher watcher,
      boolean canBeReadOnly,
      ZKClientConfig config)
      throws IOException {
    super(connectString, sessionTimeout, watcher, canBeReadOnly, config);
  }

  /**
   * Submits a transaction like {@code multi}, but also reports the transaction ID (zxid). The
   * standard {@code multi} call returns no zxid if the transaction contains only checks and
   * deletions.
   */
  void commit(List<Op> ops, CommitCallback callback) {
    var header = new RequestHeader();
    header.setType(ZooDefs.OpCode.multi);
    var reply = new ReplyHeader();
    MultiCallback multiCallback =
        (code, _, _, results) -> callback.onResult(code, reply.getZxid(), results);
    cnxn.queuePacket(
        header,
        reply,
        new MultiOperationRecord(ops),
        new MultiResponse(),
        multiCallback,
        null,
        null,
        null,
        null);
  }
}
