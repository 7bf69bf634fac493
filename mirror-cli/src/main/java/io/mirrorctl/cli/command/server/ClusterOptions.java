package io.mirrorctl.cli.command.server;

import com.google.common.net.HostAndPort;
import io.mirrorctl.cli.command.base.DurationOptionParser;
import io.mirrorctl.cli.host.StateDirectory;
import io.mirrorctl.cluster.PathPolicy;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.cluster.ZooKeeperLocation;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.stream.Stream;
import picocli.CommandLine.Option;

/** The command-line options of a node that belongs to a cluster. */
final class ClusterOptions {
  private static final String LEAVE = "leave";
  private static final String EXEC_PREFIX = "exec:";
  private static final String RESERVATIONS = "reservations";
  private static final String NONE = "none";

  /** Earlier releases reject {@code --fence none}, but ignore this variable. */
  private static final String FENCE_VARIABLE = "MIRRORCTL_FENCE";

  /**
   * The length of the session timeout in ZooKeeper ticks. ZooKeeper allows session timeouts of 2 to
   * 20 ticks.
   */
  private static final int TICKS_PER_SESSION = 5;

  private static final Duration MAX_TICK = Duration.ofSeconds(2);

  @Option(
      names = "--cluster",
      paramLabel = "NAME",
      description =
          "Share arrays with the other nodes of this cluster. Requires --zookeeper or"
              + " --embedded-zookeeper. Without this option, the node uses its arrays"
              + " exclusively.")
  private Optional<String> cluster;

  @Option(
      names = "--zookeeper",
      paramLabel = "HOST:PORT,...",
      description =
          "The ZooKeeper servers of the cluster. If dynamic reconfiguration replaces"
              + " them, running nodes switch to the new servers and log the new value for"
              + " this option. A path after the last server has the same effect as"
              + " --zookeeper-root.")
  private Optional<String> zookeeper;

  @Option(
      names = "--zookeeper-root",
      paramLabel = "PATH",
      description =
          "Store the cluster's state under this ZooKeeper path, which must be the same"
              + " on all nodes. The path is created if it does not exist. Default:"
              + " /mirrorctl.")
  private Optional<String> root;

  @Option(
      names = "--embedded-zookeeper",
      paramLabel = "DIR",
      arity = "0..1",
      fallbackValue = "",
      description =
          "Run a ZooKeeper server in this process, with its data in DIR. This is"
              + " intended for trials on one host: when this node exits, the other nodes lose"
              + " ZooKeeper. DIR defaults to ~/.local/state/mirrorctl/NAME"
              + " (/var/lib/mirrorctl/NAME for root). The cluster's entries are restricted to a"
              + " generated password, which the nodes of the same user find automatically. Other"
              + " nodes need --zookeeper-user DIR/mirrorctl-zookeeper.user.")
  private Optional<String> embedded;

  @Option(
      names = "--zookeeper-listen",
      paramLabel = "HOST:PORT",
      description =
          "The loopback address on which the embedded ZooKeeper listens. Any other address"
              + " requires --insecure zookeeper. Default: 127.0.0.1 and a free port.")
  private Optional<String> listen;

  @Option(
      names = "--zookeeper-user",
      paramLabel = "FILE",
      description =
          "File with a single line, name:password, for the ZooKeeper user that owns the"
              + " cluster's entries. Servers on other hosts require this option, --zookeeper-jaas or"
              + " --zookeeper-tls-key.")
  private Optional<Path> user;

  @Option(
      names = "--zookeeper-jaas",
      paramLabel = "FILE",
      description =
          "Authenticate to ZooKeeper with SASL, using the Client section of this JAAS"
              + " file. That user owns the cluster's entries. See zookeeper-jaas.conf among"
              + " mirrorctl's examples.")
  private Optional<Path> jaas;

  @Option(
      names = "--zookeeper-tls-ca",
      paramLabel = "FILE",
      description =
          "Connect to ZooKeeper over TLS 1.3 or 1.2. The file (.pem, .p12 or .jks)"
              + " contains the certificate of the authority that signed the servers'"
              + " certificates.")
  private Optional<Path> trustStore;

  @Option(
      names = "--zookeeper-tls-ca-password",
      paramLabel = "FILE",
      description = "File that contains the password for --zookeeper-tls-ca.")
  private Optional<Path> trustStorePassword;

  @Option(
      names = "--zookeeper-tls-key",
      paramLabel = "FILE",
      description =
          "File (.pem, .p12 or .jks) that contains both this node's key and its"
              + " certificate. Most ZooKeeper servers require a client certificate.")
  private Optional<Path> keyStore;

  @Option(
      names = "--zookeeper-tls-key-password",
      paramLabel = "FILE",
      description = "File that contains the password for --zookeeper-tls-key.")
  private Optional<Path> keyStorePassword;

  @Option(
      names = "--node-number",
      paramLabel = "K",
      description =
          "The node's number in the cluster, from 1 to 64. Default: the node's previous"
              + " number, or a free one.")
  private Optional<Integer> number;

  @Option(
      names = "--session-timeout",
      paramLabel = "TIME",
      description =
          "The time after which an unresponsive node is considered dead. The first"
              + " node's value applies to all nodes. ZooKeeper allows 2 to 20 ticks (tickTime"
              + " in zoo.cfg). Default: 10s.")
  private Optional<String> sessionTimeout;

  @Option(
      names = "--fence",
      paramLabel = "exec:CMD|reservations|none",
      description =
          "How to prevent a dead node from writing before its work is taken over."
              + " exec:CMD runs a shell command with MIRRORCTL_NODE, MIRRORCTL_NODE_NUMBER,"
              + " MIRRORCTL_INCARNATION and MIRRORCTL_BY in its environment. Exit status 0"
              + " confirms the fence; otherwise the command is retried. Once any node has a"
              + " fence command, all nodes wait for it to succeed. reservations uses SCSI or"
              + " NVMe persistent reservations to make the disks reject the node, and must be"
              + " set on all nodes. Without either, clustered arrays use only disk servers. none"
              + " allows any member, at the risk that a paused node overwrites newer data, and is"
              + " stored for the whole cluster. MIRRORCTL_FENCE=none has the same effect.")
  private Optional<String> fence;

  @Option(
      names = "--arbiter",
      paramLabel = "exec:CMD",
      description =
          "Shell command that decides whether this node keeps running when at least"
              + " half of the nodes are lost, or when two nodes report each other as"
              + " unreachable. Exit status 0 means that the node keeps running. All nodes"
              + " need an arbiter; mirrorctl help quorum describes its input.")
  private Optional<String> arbiter;

  @Option(
      names = "--on-path-loss",
      paramLabel = "leave|fail",
      description =
          "What to do when this node cannot use a disk of a shared array that another"
              + " node can reach. leave stops using the array on this node until its disks"
              + " respond again. fail fails the disk on all nodes, as md does. By default, the"
              + " node leaves if its clients can use a node that reaches every copy; otherwise,"
              + " the side with the most clients keeps the array.")
  private Optional<String> onPathLoss;

  /**
   * Returns the cluster configuration that the options specify, or empty for a standalone node.
   *
   * @param node the node's name
   * @throws IllegalArgumentException if the options are invalid or inconsistent
   */
  Optional<ClusterConfig> config(String node) throws CommandException {
    if (cluster.isEmpty()) {
      if (Stream.of(
              zookeeper,
              embedded,
              root,
              listen,
              user,
              jaas,
              trustStore,
              keyStore,
              number,
              sessionTimeout,
              fence,
              arbiter,
              onPathLoss)
          .anyMatch(Optional::isPresent)) {
        throw new IllegalArgumentException(
            "cluster options were given without --cluster NAME; omit them for a"
                + " standalone node");
      }
      return Optional.empty();
    }
    if (zookeeper.isPresent() == embedded.isPresent()) {
      throw new IllegalArgumentException(
          "--cluster needs either --zookeeper HOST:PORT,... or --embedded-zookeeper [DIR], but not both");
    }
    return Optional.of(
        new ClusterConfig(
            cluster.get(),
            node,
            number.map(OptionalInt::of).orElseGet(OptionalInt::empty),
            zookeeper.map(this::zooKeeperOptions),
            embedded.isPresent() ? Optional.of(embeddedOptions(embedded.get())) : Optional.empty(),
            parseSessionTimeout(),
            fence
                .filter(text -> !text.equals(RESERVATIONS) && !text.equals(NONE))
                .map(ClusterOptions::fenceCommand),
            fence.filter(RESERVATIONS::equals).isPresent(),
            arbiter.map(text -> command("--arbiter", "exec:CMD", text)),
            pathPolicy(),
            NONE.equals(fence.orElseGet(() -> System.getenv(FENCE_VARIABLE)))));
  }

  private Optional<Duration> parseSessionTimeout() {
    return sessionTimeout.map(text -> DurationOptionParser.parse("--session-timeout", text));
  }

  private PathPolicy pathPolicy() {
    if (onPathLoss.isEmpty()) {
      return PathPolicy.DEFAULT;
    }
    return switch (onPathLoss.get()) {
      case LEAVE -> PathPolicy.LEAVE;
      case "fail" -> PathPolicy.FAIL;
      default ->
          throw new IllegalArgumentException(
              "--on-path-loss must be leave or fail, not " + onPathLoss.orElseThrow());
    };
  }

  private static String fenceCommand(String text) {
    return command("--fence", "exec:CMD, reservations or none", text);
  }

  private static String command(String option, String expectedFormat, String text) {
    String command = text.startsWith(EXEC_PREFIX) ? text.substring(EXEC_PREFIX.length()) : "";
    if (command.isBlank()) {
      throw new IllegalArgumentException(
          "%s takes %s, not %s".formatted(option, expectedFormat, text));
    }
    return command;
  }

  private ZooKeeperOptions zooKeeperOptions(String connect) {
    if (listen.isPresent()) {
      throw new IllegalArgumentException("--zookeeper-listen requires --embedded-zookeeper");
    }
    ZooKeeperOptions options =
        ZooKeeperLocation.of(connect, root).optionsFor(cluster.orElseThrow());
    if (user.isPresent()) {
      options = options.withUser(user.get());
    }
    if (jaas.isPresent()) {
      // JAAS reads the location of its configuration only from this property.
      System.setProperty("java.security.auth.login.config", jaas.get().toUri().toString());
      options = options.withSasl();
    }
    if (trustStore.isEmpty()
        && (trustStorePassword.isPresent()
            || keyStore.isPresent()
            || keyStorePassword.isPresent())) {
      throw new IllegalArgumentException(
          "the other --zookeeper-tls-* options need --zookeeper-tls-ca");
    }
    if (trustStore.isEmpty()) {
      return options;
    }
    return options.withTls(
        new ZooKeeperOptions.Tls(trustStore.get(), trustStorePassword, keyStore, keyStorePassword));
  }

  private EmbeddedZooKeeper.Options embeddedOptions(String directory) throws CommandException {
    if (user.isPresent() || jaas.isPresent() || trustStore.isPresent() || keyStore.isPresent()) {
      throw new IllegalArgumentException(
          "the embedded ZooKeeper generates its own user, and has no TLS; run a separate ZooKeeper to use these options");
    }
    if (root.isPresent()) {
      throw new IllegalArgumentException(
          "the embedded ZooKeeper serves only this cluster; omit --zookeeper-root");
    }
    Duration tick =
        parseSessionTimeout().orElse(ClusterConfig.DEFAULT_SESSION).dividedBy(TICKS_PER_SESSION);
    Path data = directory.isEmpty() ? defaultDirectory() : Path.of(directory).toAbsolutePath();
    EmbeddedZooKeeper.Options options =
        EmbeddedZooKeeper.Options.in(data).withTick(tick.compareTo(MAX_TICK) < 0 ? tick : MAX_TICK);
    if (listen.isEmpty()) {
      return options;
    }
    HostAndPort address = HostAndPort.fromString(listen.get());
    if (!address.hasPort() || address.getHost().isEmpty()) {
      throw new IllegalArgumentException(
          "--zookeeper-listen requires HOST:PORT, not %s".formatted(listen.get()));
    }
    return options.withHost(address.getHost()).withPort(address.getPort());
  }

  private Path defaultDirectory() throws CommandException {
    // This call rejects a cluster name that is not a valid directory name.
    ClusterConfig.root(cluster.orElseThrow());
    return StateDirectory.forCurrentUser().resolve(cluster.get());
  }
}
