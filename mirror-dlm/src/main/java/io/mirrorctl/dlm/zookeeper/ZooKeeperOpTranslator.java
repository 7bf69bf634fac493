package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.CommitResult.Reason;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.StoreOp;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException.Code;
import org.apache.zookeeper.OpResult;
import org.apache.zookeeper.data.ACL;

/**
 * A translator that converts a store commit into ZooKeeper operations, and converts ZooKeeper's
 * results back.
 */
final class ZooKeeperOpTranslator {
  private static final int ANY_VERSION = -1;

  private ZooKeeperOpTranslator() {}

  /**
   * Translates a commit into ZooKeeper operations. A znode's version counter eventually wraps
   * around to -1, which clients must never see. To skip version -1, the write that would produce it
   * is performed twice. The second write goes at the end of the transaction, so that the other
   * operations keep their indices.
   *
   * <p>Some ZooKeeper servers skip version -1 themselves (ZOOKEEPER-4743). On those servers,
   * writing twice leaves the znode at version 1 instead of 0. To the writer, it looks as if another
   * client had written the same data again.
   */
  static List<org.apache.zookeeper.Op> toZooKeeper(
      List<StoreOp> ops, RootZnode root, Function<String, List<ACL>> aclProvider) {
    List<org.apache.zookeeper.Op> translated = new ArrayList<>();
    ops.forEach(op -> translated.add(toZooKeeper(op, root.znode(op.path()), aclProvider)));
    for (StoreOp op : ops) {
      if (op instanceof StoreOp.Put(var path, var data, var version)
          && version == EntryVersionArithmetic.LAST) {
        translated.add(
            org.apache.zookeeper.Op.setData(root.znode(path), data.toArray(), ANY_VERSION));
      }
    }
    return translated;
  }

  /**
   * Returns a transaction that advances a znode from version -1 to 0. If the znode has any other
   * version, the transaction fails and changes nothing.
   */
  static List<org.apache.zookeeper.Op> advanceToZero(String znode, byte[] data) {
    return List.of(
        org.apache.zookeeper.Op.setData(znode, data, ANY_VERSION),
        org.apache.zookeeper.Op.check(znode, 0));
  }

  private static org.apache.zookeeper.Op toZooKeeper(
      StoreOp op, String znode, Function<String, List<ACL>> aclProvider) {
    return switch (op) {
      case StoreOp.Check check -> org.apache.zookeeper.Op.check(znode, check.version());
      case StoreOp.Create create ->
          org.apache.zookeeper.Op.create(
              znode,
              create.data().toArray(),
              aclProvider.apply(znode),
              switch (create.life()) {
                case PERSISTENT -> CreateMode.PERSISTENT;
                case EPHEMERAL -> CreateMode.EPHEMERAL;
              });
      case StoreOp.Put put ->
          org.apache.zookeeper.Op.setData(znode, put.data().toArray(), put.version());
      case StoreOp.Delete delete -> org.apache.zookeeper.Op.delete(znode, delete.version());
    };
  }

  /**
   * Translates the results of a failed transaction into a {@link CommitResult.Refused}, which
   * identifies the failed operation and the reason. Returns an empty result if the error has no
   * equivalent in the store's API.
   */
  static Optional<CommitResult> refusal(List<OpResult> results) {
    for (int i = 0; i < results.size(); i++) {
      if (results.get(i) instanceof OpResult.ErrorResult error && error.getErr() != 0) {
        int index = i;
        return reason(error.getErr()).map(reason -> new CommitResult.Refused(index, reason));
      }
    }
    return Optional.empty();
  }

  private static Optional<Reason> reason(int code) {
    return Optional.ofNullable(
        switch (Code.get(code)) {
          case NONODE -> Reason.NO_ENTRY;
          case NODEEXISTS -> Reason.EXISTS;
          case BADVERSION -> Reason.OTHER_VERSION;
          case NOTEMPTY -> Reason.NOT_EMPTY;
          case NOCHILDRENFOREPHEMERALS -> Reason.PARENT_EPHEMERAL;
          case null, default -> null;
        });
  }
}
