package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import io.mirrorctl.dlm.store.StorePath;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.function.Function;
import org.apache.curator.framework.CuratorFramework;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.Stat;

/**
 * The znode below which a store keeps all its entries. The znode's data identifies it as the root
 * of a mirrorctl store.
 */
record RootZnode(String path) {
  private static final String MAGIC = "mirrorctl store";
  private static final String MARKER = MAGIC + " 1\n";
  private static final int MAX_QUOTED_CHARS = 40;

  String znode(String entry) {
    return entry.equals(StorePath.ROOT) ? path : path + entry;
  }

  /**
   * Converts a znode path into the path of the store entry. The root znode maps to {@link
   * StorePath#ROOT}.
   */
  String entry(String znode) {
    return znode.length() == path.length() ? StorePath.ROOT : znode.substring(path.length());
  }

  /**
   * Ensures that the root exists and is marked as a mirrorctl store.
   *
   * @throws StoreException if the znode belongs to another application
   */
  void claim(CuratorFramework curator, Function<String, List<ACL>> aclProvider) throws Exception {
    byte[] marker = MARKER.getBytes(StandardCharsets.UTF_8);
    while (true) {
      curator.sync().forPath(path);
      var stat = new Stat();
      try {
        byte[] data = curator.getData().storingStatIn(stat).forPath(path);
        if (isUnused(data, stat)) {
          curator.setData().withVersion(stat.getVersion()).forPath(path, marker);
        } else {
          verifyMarker(data == null ? "" : new String(data, StandardCharsets.UTF_8));
        }
        return;
      } catch (KeeperException.NoNodeException _) {
        createWithParents(curator, path, aclProvider, marker);
      } catch (KeeperException.BadVersionException | KeeperException.NodeExistsException _) {
        // Another node changed the znode first, so retry.
      }
    }
  }

  private static boolean isUnused(byte[] data, Stat stat) {
    return (data == null || data.length == 0) && stat.getNumChildren() == 0;
  }

  /**
   * Creates a znode and any missing ancestors. This method never accesses an existing ancestor,
   * because the ZooKeeper user might not have permission to access it.
   */
  private static void createWithParents(
      CuratorFramework curator, String znode, Function<String, List<ACL>> aclProvider, byte[] data)
      throws Exception {
    try {
      create(curator, znode, aclProvider, data);
    } catch (KeeperException.NoNodeException _) {
      createWithParents(curator, StorePath.parent(znode), aclProvider, new byte[0]);
      createWithParents(curator, znode, aclProvider, data);
    } catch (KeeperException.NodeExistsException _) {
      // The znode was created by another node, or by an earlier attempt whose response was lost.
    } catch (KeeperException.NoAuthException e) {
      throw new StoreException(
          Kind.USER_REFUSED,
          "znode %s is missing, and this user is not allowed to create it; ask an administrator to create it for this user"
              .formatted(znode),
          e);
    }
  }

  private static void create(
      CuratorFramework curator, String znode, Function<String, List<ACL>> aclProvider, byte[] data)
      throws Exception {
    curator
        .create()
        .withMode(CreateMode.PERSISTENT)
        .withACL(aclProvider.apply(znode))
        .forPath(znode, data);
  }

  private void verifyMarker(String data) throws StoreException {
    if (!data.startsWith(MAGIC + " ")) {
      String start = data.substring(0, Math.min(MAX_QUOTED_CHARS, data.length()));
      throw new StoreException(
          Kind.FOREIGN_ROOT,
          "znode %s exists and is not a mirrorctl store: it holds \"%s\" instead of \"%s\"; choose another root"
              .formatted(path, start.strip(), MARKER.strip()));
    }
    if (!data.equals(MARKER)) {
      throw new StoreException(
          Kind.OTHER_FORMAT,
          "znode %s has the format \"%s\", but this program supports only \"%s\""
              .formatted(path, data.strip(), MARKER.strip()));
    }
  }
}
