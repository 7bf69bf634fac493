package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.env.BackgroundTasks;
import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.StoreException;
import io.mirrorctl.dlm.store.StoreException.Kind;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.AccessDeniedException;
import java.nio.file.FileSystemException;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.Configuration;
import org.apache.curator.RetryLoop;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.Watcher.WatcherType;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.client.ZKClientConfig;
import org.apache.zookeeper.common.X509Util;
import org.apache.zookeeper.data.ACL;

/**
 * The procedure that establishes a ZooKeeper session. The steps that may block run on a dedicated
 * thread.
 */
final class ZooKeeperConnector {
  private static final String JAAS_SECTION = "Client";

  /**
   * The maximum size of a response, which is enough for the names of a million entries. ZooKeeper's
   * default limit is 1 MB.
   */
  private static final int MAX_RESPONSE_BYTES = 64 << 20;

  private final String configured;
  private final ZooKeeperOptions options;
  private final Loop loop;

  /** See {@link ZooKeeperStore#connectRestricting}. */
  private final boolean restricts;

  private final CompletableFuture<ZooKeeperStore> result = new CompletableFuture<>();

  private ZooKeeperConnector(ZooKeeperOptions options, boolean restricts, Loop loop) {
    this.restricts = restricts;
    this.configured = options.connectString();
    this.options = options.withServers(EnsembleServerTracker.currentServers(configured));
    this.loop = loop;
  }

  static CompletableFuture<ZooKeeperStore> start(
      ZooKeeperOptions options, boolean restricts, Loop loop) {
    var connector = new ZooKeeperConnector(options, restricts, loop);
    Thread.ofPlatform().name("zookeeper-connect").daemon(true).start(connector::run);
    return connector.result;
  }

  private void run() {
    try {
      ClientVersionCheck.run();
      List<String> credentials = readCredentials();
      ZKClientConfig config = config(options);
      open(new SingleSessionCurator(options, config, credentials), config, credentials);
    } catch (StoreException e) {
      fail(e);
    } catch (InterruptedException e) {
      fail(new StoreException("connecting to %s was interrupted".formatted(servers()), e));
    } catch (LinkageError e) {
      fail(ClientVersionCheck.failure(e));
    } catch (RuntimeException | Error e) {
      fail(new StoreException("connecting to %s failed: %s".formatted(servers(), e), e));
    }
  }

  private void fail(StoreException e) {
    loop.execute(() -> result.completeExceptionally(e));
  }

  private void open(
      SingleSessionCurator connection, ZKClientConfig config, List<String> credentials)
      throws StoreException, InterruptedException {
    boolean opened = false;
    try {
      var diagnosis = new EnsembleDiagnosis(options, config);
      switch (connection.start(options.connectTimeout())) {
        case SyncConnected -> {}
        case AuthFailed, Closed -> throw authenticationFailure();
        default -> throw diagnosis.timeoutException();
      }
      var root = new RootZnode(options.root());
      List<ACL> acl =
          claimRoot(connection, root, !credentials.isEmpty() || options.sasl(), diagnosis);
      var store = new ZooKeeperStore(connection, root, _ -> acl, loop);
      BackgroundTasks.onCompletion(store.open(), this::complete);
      opened = true;
      new EnsembleServerTracker(configured, connection.session(), options, diagnosis)
          .watchConfiguration();
    } finally {
      if (!opened) {
        connection.close();
      }
    }
  }

  /**
   * Completes the connection attempt's future with the store or with the failure. Runs on the event
   * loop.
   */
  private void complete(ZooKeeperStore store, Throwable cause) {
    if (cause != null) {
      result.completeExceptionally(cause);
    } else if (!result.complete(store)) {
      store.close();
    }
  }

  /**
   * Sends the password of an embedded server, if this user runs one at the address. The lookup must
   * follow the connection, because the server may have started in the meantime.
   */
  private boolean logInToEmbedded(SingleSessionCurator connection) throws InterruptedException {
    Optional<String> found =
        options.tls().isPresent() ? Optional.empty() : EmbeddedPasswords.find(configured);
    found.ifPresent(
        line -> connection.session().addAuthInfo("digest", line.getBytes(StandardCharsets.UTF_8)));
    return found.isPresent();
  }

  /** Prepares the root, and returns the ACL for new znodes. */
  private List<ACL> claimRoot(
      SingleSessionCurator connection, RootZnode root, boolean hasUser, EnsembleDiagnosis diagnosis)
      throws StoreException, InterruptedException {
    try {
      boolean hasPassword = hasUser || logInToEmbedded(connection);
      checkPersistentWatchSupport(connection, root);
      root.claim(
          connection.curator(),
          znode -> aclOf(hasUser || (hasPassword && restricts && znode.equals(root.path()))));
      if (!hasPassword || (hasUser && !restricts)) {
        return aclOf(hasUser);
      }
      var access = new RootAccess(connection.session(), root.path());
      return RetryLoop.callWithRetry(
          connection.curator().getZookeeperClient(),
          () -> {
            boolean open = access.isOpen();
            if (open && restricts) {
              access.restrict();
            }
            return aclOf(restricts || !open);
          });
    } catch (StoreException | InterruptedException | RuntimeException e) {
      throw e;
    } catch (KeeperException.NoAuthException e) {
      throw new StoreException(
          Kind.USER_REFUSED,
          "ZooKeeper %s denies access to znode %s for %s"
              .formatted(servers(), e.getPath(), describeUser()),
          e);
    } catch (KeeperException.ConnectionLossException e) {
      throw diagnosis.timeoutException();
    } catch (KeeperException.AuthFailedException
        | KeeperException.SessionClosedRequireAuthException e) {
      throw authenticationFailure();
    } catch (KeeperException.UnimplementedException _) {
      throw diagnosis.tooOldException();
    } catch (Exception e) {
      throw new StoreException(
          "ZooKeeper %s: znode %s cannot be used: %s"
              .formatted(
                  servers(),
                  root.path(),
                  e instanceof KeeperException refusal
                      ? EnsembleDiagnosis.describe(refusal)
                      : e.getMessage()),
          e);
    }
  }

  private static List<ACL> aclOf(boolean restricted) {
    return restricted ? ZooDefs.Ids.CREATOR_ALL_ACL : ZooDefs.Ids.OPEN_ACL_UNSAFE;
  }

  /**
   * Verifies that the servers support persistent watches. Old servers reject persistent watches but
   * accept all other kinds of request. Without this check, a node would therefore join the cluster
   * and fail only later.
   */
  private static void checkPersistentWatchSupport(SingleSessionCurator connection, RootZnode root)
      throws Exception {
    Watcher noOpWatcher = _ -> {};
    connection
        .curator()
        .watchers()
        .add()
        .withMode(AddWatchMode.PERSISTENT)
        .usingWatcher(noOpWatcher)
        .forPath(root.path());
    connection
        .session()
        .removeAllWatches(root.path(), WatcherType.Any, true, (_, _, _) -> {}, null);
  }

  private StoreException authenticationFailure() {
    return new StoreException(
        Kind.USER_REFUSED,
        "ZooKeeper %s refused to open a session for %s".formatted(servers(), describeUser()));
  }

  private String describeUser() {
    if (options.sasl()) {
      return "the login in section %s of the JAAS configuration".formatted(JAAS_SECTION);
    }
    return options
        .user()
        .map(file ->
            "the user in %s: another user owns the data, or the password is wrong".formatted(file))
        .orElse("a client without a user: authentication is required");
  }

  private String servers() {
    return options.connectString();
  }

  /** Returns the logins. A file has several while the password of a cluster is replaced. */
  private List<String> readCredentials() throws StoreException {
    if (options.user().isEmpty()) {
      return List.of();
    }
    Path file = options.user().get();
    List<String> lines;
    try {
      // A byte order mark stays, because it is part of the name that owns existing entries.
      lines = SizeLimitedFileIo.readText(file).strip().lines().toList();
    } catch (IOException e) {
      throw new StoreException(
          Kind.FILE_UNUSABLE,
          "user file %s cannot be read: %s".formatted(file, describeReadError(e)),
          e);
    }
    if (lines.isEmpty() || !lines.stream().allMatch(line -> line.matches("[^:]+:.+"))) {
      throw new StoreException(
          Kind.FILE_UNUSABLE,
          "user file %s: expected one line of the form name:password".formatted(file));
    }
    return lines;
  }

  static ZKClientConfig config(ZooKeeperOptions options) throws StoreException {
    var config = new ZKClientConfig();
    config.setProperty(ZKClientConfig.ENABLE_CLIENT_SASL_KEY, Boolean.toString(options.sasl()));
    config.setProperty(ZKClientConfig.DISABLE_AUTO_WATCH_RESET, "false");
    // A name can stand for several servers, and the first of them may be down.
    config.setProperty(ZKClientConfig.ZOOKEEPER_SHUFFLE_DNS_RESPONSE, "true");
    config.setProperty(ZKClientConfig.JUTE_MAXBUFFER, Integer.toString(MAX_RESPONSE_BYTES));
    config.setProperty(ZKClientConfig.SECURE_CLIENT, Boolean.toString(options.tls().isPresent()));
    if (options.tls().isPresent()) {
      TlsSettings.configure(config, options.tls().get());
    }
    if (options.sasl()) {
      config.setProperty(ZKClientConfig.LOGIN_CONTEXT_NAME_KEY, JAAS_SECTION);
      if (usesDigestLogin() && System.getProperty(X509Util.FIPS_MODE_PROPERTY) == null) {
        // In FIPS mode, ZooKeeper's client disables DIGEST-MD5 and has no other mechanism with
        // which to log in.
        config.setProperty(X509Util.FIPS_MODE_PROPERTY, "false");
      }
    }
    return config;
  }

  /** Returns whether the JAAS login uses a user name and password. */
  private static boolean usesDigestLogin() throws StoreException {
    String file = System.getProperty("java.security.auth.login.config", "(none)");
    try {
      AppConfigurationEntry[] logins =
          Configuration.getConfiguration().getAppConfigurationEntry(JAAS_SECTION);
      // Without this section, ZooKeeper's client would continue unauthenticated.
      if (logins == null) {
        throw new StoreException(
            Kind.FILE_UNUSABLE,
            "JAAS configuration %s has no section %s".formatted(file, JAAS_SECTION));
      }
      return DigestLogins.areAmong(logins);
    } catch (SecurityException e) {
      throw new StoreException(
          Kind.FILE_UNUSABLE,
          "JAAS configuration %s cannot be used: %s"
              .formatted(file, EnsembleDiagnosis.rootCauseMessage(e).replaceAll("\\s+", " ")),
          e);
    }
  }

  /** Returns a description of why a file cannot be read. */
  static String describeReadError(IOException e) {
    return switch (e) {
      case NoSuchFileException _ -> "no such file";
      case AccessDeniedException _ -> "permission denied";
      case FileSystemException _ -> e.toString();
      default -> e.getMessage();
    };
  }
}
