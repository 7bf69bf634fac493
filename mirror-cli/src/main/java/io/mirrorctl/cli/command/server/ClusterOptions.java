package io.mirrorctl.cli.command.server;

import com.google.common.net.HostAndPort;
import io.mirrorctl.cli.command.base.TimeOption;
import io.mirrorctl.cli.output.Console;
import io.mirrorctl.dlm.cluster.PathPolicy;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.cluster.ClusterConfig;
import io.mirrorctl.node.cluster.ZooKeeperPlace;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.stream.Stream;
import picocli.CommandLine.Option;

/** The options of a node that belongs to a cluster. */
final class ClusterOptions {
  private static final String LEAVE = "leave";
  private static final String BY_COMMAND = "exec:";
  private static final String BY_RESERVATIONS = "reservations";

  /** ZooKeeper allows sessions of 2 to 20 ticks. */
  private static final int TICKS_IN_A_SESSION = 5;

  private static final Duration LONGEST_TICK = Duration.ofSeconds(2);

  @Option(
      names = "--cluster",
      paramLabel = "NAME",
      description =
          "Share arrays with the other nodes of this cluster; needs --zookeeper or"
              + " --embedded-zookeeper. Without it the node has its arrays for itself.")
  private Optional<String> cluster;

  @Option(
      names = "--zookeeper",
      paramLabel = "HOST:PORT,...",
      description =
          "The ZooKeeper servers of the cluster. If these are replaced by dynamic reconfiguration,"
              + " running nodes follow, and log what to write here. A path after the last one works like"
              + " --zookeeper-root.")
  private Optional<String> zookeeper;

  @Option(
      names = "--zookeeper-root",
      paramLabel = "PATH",
      description =
          "Keep the cluster below this path in ZooKeeper, the same on all nodes. It is made if it is"
              + " missing. Default: /mirrorctl.")
  private Optional<String> root;

  @Option(
      names = "--embedded-zookeeper",
      paramLabel = "DIR",
      arity = "0..1",
      fallbackValue = "",
      description =
          "Run a ZooKeeper in this process, with its data in DIR, for trials on one host: when this"
              + " node ends, the others lose it. DIR is ~/.local/state/mirrorctl/NAME if left out"
              + " (/var/lib/mirrorctl/NAME for root). Every user of this host can change what the"
              + " cluster keeps there; a ZooKeeper of its own with --zookeeper-user keeps them out.")
  private Optional<String> embedded;

  @Option(
      names = "--zookeeper-listen",
      paramLabel = "HOST:PORT",
      description =
          "Where the embedded ZooKeeper listens; 127.0.0.1 and a free port if left out. Whoever can"
              + " connect there can change what the cluster keeps in it.")
  private Optional<String> listen;

  @Option(
      names = "--zookeeper-user",
      paramLabel = "FILE",
      description =
          "File with one line, name:password: the ZooKeeper user who is to own the cluster's entries.")
  private Optional<Path> user;

  @Option(
      names = "--zookeeper-jaas",
      paramLabel = "FILE",
      description =
          "Log in to ZooKeeper by SASL, as the section Client of this JAAS file says; that user is to"
              + " own the cluster's entries. zookeeper-jaas.conf, among mirrorctl's examples, is such a"
              + " file.")
  private Optional<Path> jaas;

  @Option(
      names = "--zookeeper-tls-ca",
      paramLabel = "FILE",
      description =
          "Connect to ZooKeeper over TLS 1.3 or 1.2. The file has the certificate of the authority"
              + " that signed those of the servers: .pem, .p12 or .jks.")
  private Optional<Path> trustStore;

  @Option(
      names = "--zookeeper-tls-ca-password",
      paramLabel = "FILE",
      description = "File with the password of that file.")
  private Optional<Path> trustStorePassword;

  @Option(
      names = "--zookeeper-tls-key",
      paramLabel = "FILE",
      description =
          "This node's key and certificate, which most servers ask for. Both are in one file: .pem,"
              + " .p12 or .jks.")
  private Optional<Path> keyStore;

  @Option(
      names = "--zookeeper-tls-key-password",
      paramLabel = "FILE",
      description = "File with the password of that file.")
  private Optional<Path> keyStorePassword;

  @Option(
      names = "--node-number",
      paramLabel = "K",
      description =
          "The node's number in the cluster, 1 to 64. If left out it has the one that it had the last"
              + " time, or a free one.")
  private Optional<Integer> number;

  @Option(
      names = "--session-timeout",
      paramLabel = "TIME",
      description =
          "A node that is silent for so long counts as dead; 10s if left out. That of the first node"
              + " counts for all. ZooKeeper allows 2 to 20 of its ticks (tickTime in zoo.cfg).")
  private Optional<String> sessionTimeout;

  @Option(
      names = "--fence",
      paramLabel = "exec:CMD|reservations",
      description =
          "What keeps a dead node from writing before its work is taken over. exec:CMD: a shell command"
              + " that makes sure of it. It finds MIRRORCTL_NODE, MIRRORCTL_NODE_NUMBER,"
              + " MIRRORCTL_INCARNATION and MIRRORCTL_BY in its environment and says yes by status 0; else"
              + " it is run again. Once a node has one, all wait for its yes. reservations: the disks"
              + " refuse the node, by SCSI or NVMe persistent reservations; all nodes need it then.")
  private Optional<String> fence;

  @Option(
      names = "--arbiter",
      paramLabel = "exec:CMD",
      description =
          "Shell command that decides whether this node goes on when half of the nodes or more are"
              + " lost, or when two report each other as unreachable: status 0 is yes. All nodes need"
              + " one; mirrorctl help quorum says what it is told.")
  private Optional<String> arbiter;

  @Option(
      names = "--on-path-loss",
      paramLabel = "leave|fail",
      description =
          "When this node cannot use a disk of a shared array that another node reaches: leave, which"
              + " is the default, gives the array up on this node until its disks answer again; fail"
              + " fails the disk on all nodes, as md does.")
  private Optional<String> onPathLoss;

  /**
   * What the options say.
   *
   * @param node the node's name
   * @throws IllegalArgumentException if they cannot be meant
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
            "options of a cluster without --cluster NAME; leave them out for a local node");
      }
      return Optional.empty();
    }
    if (zookeeper.isPresent() == embedded.isPresent()) {
      throw new IllegalArgumentException(
          "--cluster needs one of --zookeeper HOST:PORT,... and --embedded-zookeeper [DIR]");
    }
    return Optional.of(
        new ClusterConfig(
            cluster.get(),
            node,
            number.map(OptionalInt::of).orElseGet(OptionalInt::empty),
            zookeeper.map(this::servers),
            embedded.isPresent() ? Optional.of(own(embedded.get())) : Optional.empty(),
            session(),
            fence.filter(text -> !text.equals(BY_RESERVATIONS)).map(ClusterOptions::fenceCommand),
            fence.filter(BY_RESERVATIONS::equals).isPresent(),
            arbiter.map(text -> command("--arbiter", "exec:CMD", text)),
            paths()));
  }

  /** Warns if others can change what the cluster stores. */
  void warn(Console console) {
    listen
        .map(HostAndPort::fromString)
        .filter(address -> NbdListenOptions.isOpenToOthers(address.getHost()))
        .ifPresent(address ->
            console.note(
                "the embedded ZooKeeper at %s can be reached from other hosts, and anybody there can change what the cluster keeps in it; run a ZooKeeper of its own with --zookeeper-user to keep them out",
                address));
  }

  private Optional<Duration> session() {
    return sessionTimeout.map(text -> TimeOption.parse("--session-timeout", text));
  }

  private PathPolicy paths() {
    return switch (onPathLoss.orElse(LEAVE)) {
      case LEAVE -> PathPolicy.LEAVE;
      case "fail" -> PathPolicy.FAIL;
      default ->
          throw new IllegalArgumentException(
              "--on-path-loss takes leave or fail, not " + onPathLoss.orElseThrow());
    };
  }

  private static String fenceCommand(String text) {
    return command("--fence", "exec:CMD or reservations", text);
  }

  private static String command(String option, String takes, String text) {
    String command = text.startsWith(BY_COMMAND) ? text.substring(BY_COMMAND.length()) : "";
    if (command.isBlank()) {
      throw new IllegalArgumentException("%s takes %s, not %s".formatted(option, takes, text));
    }
    return command;
  }

  private ZooKeeperOptions servers(String connect) {
    if (listen.isPresent()) {
      throw new IllegalArgumentException("--zookeeper-listen is for --embedded-zookeeper only");
    }
    ZooKeeperOptions options = ZooKeeperPlace.of(connect, root).cluster(cluster.orElseThrow());
    if (user.isPresent()) {
      options = options.withUser(user.get());
    }
    if (jaas.isPresent()) {
      // Java's login reads it nowhere else
      System.setProperty("java.security.auth.login.config", jaas.get().toUri().toString());
      options = options.withSasl();
    }
    if (trustStore.isEmpty()
        && (trustStorePassword.isPresent()
            || keyStore.isPresent()
            || keyStorePassword.isPresent())) {
      throw new IllegalArgumentException("the other --zookeeper-tls-* need --zookeeper-tls-ca");
    }
    if (trustStore.isEmpty()) {
      return options;
    }
    // else the JVM warns of what Netty does, in four lines that nobody can act on
    System.setProperty("io.netty.noUnsafe", System.getProperty("io.netty.noUnsafe", "true"));
    return options.withTls(
        new ZooKeeperOptions.Tls(trustStore.get(), trustStorePassword, keyStore, keyStorePassword));
  }

  private EmbeddedZooKeeper.Options own(String directory) throws CommandException {
    if (user.isPresent() || jaas.isPresent() || trustStore.isPresent() || keyStore.isPresent()) {
      throw new IllegalArgumentException(
          "the embedded ZooKeeper has neither users nor TLS; run one of its own for that");
    }
    if (root.isPresent()) {
      throw new IllegalArgumentException(
          "the embedded ZooKeeper is this cluster's alone; leave --zookeeper-root out");
    }
    Duration tick = session().orElse(ClusterConfig.DEFAULT_SESSION).dividedBy(TICKS_IN_A_SESSION);
    Path data = directory.isEmpty() ? defaultDirectory() : Path.of(directory).toAbsolutePath();
    EmbeddedZooKeeper.Options options =
        EmbeddedZooKeeper.Options.in(data)
            .withTick(tick.compareTo(LONGEST_TICK) < 0 ? tick : LONGEST_TICK);
    if (listen.isEmpty()) {
      return options;
    }
    HostAndPort address = HostAndPort.fromString(listen.get());
    if (!address.hasPort() || address.getHost().isEmpty()) {
      throw new IllegalArgumentException(
          "--zookeeper-listen takes HOST:PORT, not %s".formatted(listen.get()));
    }
    return options.withHost(address.getHost()).withPort(address.getPort());
  }

  private Path defaultDirectory() throws CommandException {
    ClusterConfig.root(cluster.orElseThrow()); // a name that is no directory is refused
    return StateDirectory.ours().resolve(cluster.get());
  }
}
