package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import io.mirrorctl.dlm.store.StorePath;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.function.Function;
import org.apache.curator.CuratorZookeeperClient;
import org.apache.curator.RetryLoop;
import org.apache.curator.framework.CuratorFramework;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.data.Stat;
import org.jspecify.annotations.Nullable;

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
        byte[] stored = call(curator, client -> client.getData(path, false, stat));
        String text = textOf(stored, curator);
        if (text.isEmpty() && stat.getNumChildren() == 0) {
          call(curator, client -> client.setData(path, marker, stat.getVersion()));
        } else {
          verifyMarker(text);
        }
        return;
      } catch (KeeperException.NoNodeException _) {
        createWithParents(curator, path, aclProvider, marker);
      } catch (KeeperException.BadVersionException | KeeperException.NodeExistsException _) {
        // Another node changed the znode first, so retry.
      }
    }
  }

  private interface Request<T> {
    T send(ZooKeeper client) throws KeeperException, InterruptedException;
  }

  /**
   * Sends a request with Curator's retry policy, but without Curator's processing of the data. An
   * application may have enabled compression, and other clients must be able to read the marker.
   */
  private static <T> T call(CuratorFramework curator, Request<T> request) throws Exception {
    CuratorZookeeperClient client = curator.getZookeeperClient();
    return RetryLoop.callWithRetry(client, () -> request.send(client.getZooKeeper()));
  }

  /**
   * Decodes the root's data, which is compressed if a compressing client of release 0.4 wrote it.
   */
  private String textOf(byte @Nullable [] stored, CuratorFramework curator) throws Exception {
    String text = stored == null ? "" : new String(stored, StandardCharsets.UTF_8);
    if (text.isEmpty() || text.startsWith(MAGIC)) {
      return text;
    }
    try {
      return new String(curator.getData().decompressed().forPath(path), StandardCharsets.UTF_8);
    } catch (IOException | RuntimeException _) {
      return text; // The data is not compressed.
    }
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
    } catch (KeeperException.NoNodeException e) {
      if (znode.equals(StorePath.ROOT)) {
        throw new StoreException(
            Kind.USER_REFUSED,
            "the chroot path in the connect string %s does not exist; create it first"
                .formatted(curator.getZookeeperClient().getCurrentConnectionString()),
            e);
      }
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
    List<ACL> acl = aclProvider.apply(znode);
    call(curator, client -> client.create(znode, data, acl, CreateMode.PERSISTENT));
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
