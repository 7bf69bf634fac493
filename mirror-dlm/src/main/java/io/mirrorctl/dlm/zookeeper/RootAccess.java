package io.mirrorctl.dlm.zookeeper;

import java.util.List;
import java.util.Set;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.Stat;

/** The access rights to a store's root znode and everything below it. The methods block. */
record RootAccess(ZooKeeper session, String root) {
  private static final int ANY_VERSION = -1;

  /** Returns whether every client controls the root. */
  boolean isOpen() throws KeeperException, InterruptedException {
    return session.getACL(root, new Stat()).stream()
        .anyMatch(acl ->
            acl.getId().equals(ZooDefs.Ids.ANYONE_ID_UNSAFE)
                && (acl.getPerms() & ZooDefs.Perms.ADMIN) != 0);
  }

  /**
   * Restricts all znodes to the session's user. The root comes last, so that it is still
   * {@linkplain #isOpen open} after an interruption.
   */
  void restrict() throws KeeperException, InterruptedException {
    Set<String> done = Set.copyOf(session.getChildren(root, false));
    for (String child : done) {
      restrictTree(root + "/" + child);
    }
    session.setACL(root, ZooDefs.Ids.CREATOR_ALL_ACL, ANY_VERSION);
    for (String child : session.getChildren(root, false)) {
      if (!done.contains(child)) {
        restrictTree(root + "/" + child);
      }
    }
  }

  private void restrictTree(String znode) throws KeeperException, InterruptedException {
    List<String> children;
    try {
      session.setACL(znode, ZooDefs.Ids.CREATOR_ALL_ACL, ANY_VERSION);
      children = session.getChildren(znode, false);
    } catch (KeeperException.NoNodeException _) {
      return;
    }
    for (String child : children) {
      restrictTree(znode + "/" + child);
    }
  }
}
