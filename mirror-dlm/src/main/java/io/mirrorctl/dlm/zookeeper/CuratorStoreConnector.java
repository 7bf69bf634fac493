package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.log.Slf4jLoggerBridge;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import io.mirrorctl.dlm.store.StorePath;
import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.imps.CuratorFrameworkState;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.data.ACL;
import org.apache.zookeeper.proto.CreateRequest;
import org.jspecify.annotations.Nullable;

/**
 * Opens stores on an application's Curator client, using that client's credentials, namespace and
 * ACLs.
 */
public final class CuratorStoreConnector {
  private static final System.Logger LOG = Slf4jLoggerBridge.of(CuratorStoreConnector.class);

  private final CuratorFramework curator;
  private final String root;

  /**
   * Creates a connector that uses the application's Curator client. The stores are located at
   * {@code root}, which is relative to the client's namespace.
   */
  public CuratorStoreConnector(CuratorFramework curator, String root) {
    this.curator = curator;
    this.root = StorePath.checkEntry(root);
  }

  /**
   * Opens a store on the client's current session. This method blocks for as long as the Curator
   * client retries its requests.
   */
  public CompletableFuture<ZooKeeperStore> open(Loop loop) {
    if (curator.getState() != CuratorFrameworkState.STARTED) {
      return failure(
          Kind.USER_REFUSED,
          "the Curator client is not running; call its start() method first, and close it only after the locks",
          null);
    }
    String servers = curator.getZookeeperClient().getCurrentConnectionString();
    try {
      ClientVersionCheck.run();
      String absolute = curator.transactionOp().check().forPath(root).get().getPath();
      new RootZnode(absolute).claim(curator.usingNamespace(null), this::aclOf);
      var session =
          new BorrowedZooKeeperSession(curator.getZookeeperClient().getZooKeeper(), servers);
      session.subscribe(absolute + "/session-events");
      return new ZooKeeperStore(session, new RootZnode(absolute), this::aclOf, loop).open();
    } catch (StoreException e) {
      return CompletableFuture.failedFuture(e);
    } catch (KeeperException.NoAuthException | KeeperException.InvalidACLException e) {
      return failure(
          Kind.USER_REFUSED,
          "ZooKeeper %s denies access to %s; check the Curator client's authorization and ACLProvider"
              .formatted(servers, root),
          e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      return failure(Kind.OTHER, "the thread was interrupted", e);
    } catch (LinkageError e) {
      return CompletableFuture.failedFuture(ClientVersionCheck.failure(e));
    } catch (Throwable e) { // The client's retry policy and providers are the application's code.
      return failure(
          Kind.OTHER, "the Curator client cannot use ZooKeeper %s: %s".formatted(servers, e), e);
    }
  }

  /**
   * Returns the ACL that the client's ACL provider assigns to a path. To obtain the ACL, this
   * method builds a request but never sends it. The path includes the Curator namespace, to match
   * how Curator's own recipes create a znode.
   */
  private List<ACL> aclOf(String path) {
    try {
      var creation = curator.usingNamespace(null).transactionOp().create().forPath(path).get();
      return ((CreateRequest) creation.toRequestRecord()).getAcl();
    } catch (Throwable e) {
      // Without an ACL, the servers reject the request, and the failure reaches its caller.
      LOG.log(Level.ERROR, "the Curator client cannot determine the ACL of %s".formatted(path), e);
      return new ArrayList<>();
    }
  }

  private static CompletableFuture<ZooKeeperStore> failure(
      Kind kind, String message, @Nullable Throwable cause) {
    return CompletableFuture.failedFuture(new StoreException(kind, message, cause));
  }
}
