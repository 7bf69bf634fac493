package io.mirrorctl.node.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.cluster.PathPolicy;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/**
 * The settings that specify which cluster a node belongs to and how it connects.
 *
 * @param cluster the cluster's name
 * @param node the node's name
 * @param number the node's number, if it must have a specific one
 * @param servers how to reach ZooKeeper, with a root derived from the cluster's name as in {@link
 *     #root}; empty if {@code embedded} is set
 * @param embedded the ZooKeeper server to run in this process
 * @param sessionTimeout the time after which an unresponsive node counts as dead; used only if this
 *     node creates the cluster
 * @param fence a shell command that ensures that a dead node can no longer write
 * @param reservations whether dead nodes are fenced with persistent reservations on the disks; must
 *     be the same on all nodes
 * @param arbiter a shell command that decides whether this node keeps running when other nodes die
 *     or become unreachable
 * @param paths the policy that applies when this node cannot reach a member but the other nodes can
 * @param unfenced whether this node stores the opt-out of {@link #withoutFencing} when it joins
 */
@Api
public record ClusterConfig(
    String cluster,
    String node,
    OptionalInt number,
    Optional<ZooKeeperOptions> servers,
    Optional<EmbeddedZooKeeper.Options> embedded,
    Optional<Duration> sessionTimeout,
    Optional<String> fence,
    boolean reservations,
    Optional<String> arbiter,
    @Internal PathPolicy paths,
    boolean unfenced) {
  private static final Pattern CLUSTER_NAME = Pattern.compile("[A-Za-z0-9][A-Za-z0-9._-]{0,63}");

  /** The number of lease renewals per session timeout. */
  private static final int RENEWALS_PER_SESSION = 6;

  private static final int MAX_TICK_MILLIS = 10_000;

  /** The default session timeout. */
  public static final Duration DEFAULT_SESSION = Duration.ofSeconds(10);

  /** Validates the configuration, and throws {@link IllegalArgumentException} if it is invalid. */
  public ClusterConfig {
    checkCluster(cluster);
    NodeNumberMap.checkName(node);
    checkArgument(
        servers.isPresent() != embedded.isPresent(),
        "specify either ZooKeeper servers or an embedded server, but not both");

    var _ = heartbeat(sessionTimeout);
  }

  /** Creates a configuration that does not opt out of fencing. */
  @Internal
  public ClusterConfig(
      String cluster,
      String node,
      OptionalInt number,
      Optional<ZooKeeperOptions> servers,
      Optional<EmbeddedZooKeeper.Options> embedded,
      Optional<Duration> sessionTimeout,
      Optional<String> fence,
      boolean reservations,
      Optional<String> arbiter,
      PathPolicy paths) {
    this(
        cluster,
        node,
        number,
        servers,
        embedded,
        sessionTimeout,
        fence,
        reservations,
        arbiter,
        paths,
        false);
  }

  /**
   * Returns the configuration of a node that coordinates through ZooKeeper, with the defaults of
   * {@code mirrorctl node}.
   *
   * @param zookeeper the servers, as comma-separated {@code host:port} pairs. An optional path
   *     after the last server replaces {@code /mirrorctl} as the location of the clusters
   */
  public static ClusterConfig of(String cluster, String node, String zookeeper) {
    return new ClusterConfig(
        cluster,
        node,
        OptionalInt.empty(),
        Optional.of(ZooKeeperLocation.of(zookeeper, Optional.empty()).optionsFor(cluster)),
        Optional.empty(),
        Optional.empty(),
        Optional.empty(),
        false,
        Optional.empty(),
        PathPolicy.DEFAULT);
  }

  /** Returns a copy with another session timeout, which must be at least 1 s. */
  public ClusterConfig withSessionTimeout(Duration timeout) {
    return copyWith(draft -> draft.sessionTimeout = Optional.of(timeout));
  }

  /**
   * Returns a copy with a fence command.
   *
   * @param command the command, which is run by {@code sh} as described in {@code mirrorctl help
   *     fencing}
   */
  public ClusterConfig withFence(String command) {
    return copyWith(draft -> draft.fence = Optional.of(command));
  }

  /**
   * Returns a copy that uses persistent reservations on the disks to fence dead nodes. All nodes
   * must use this setting, and the disks must be SCSI or NVMe disks that support reservations.
   */
  public ClusterConfig withReservations() {
    return copyWith(draft -> draft.reservations = true);
  }

  /**
   * Returns a copy that lets the cluster use members that nothing fences. A node that was paused
   * can then overwrite newer data. The setting is stored for the cluster, so all other nodes
   * inherit it. It has no effect while the cluster has a fence command or this node uses
   * reservations.
   */
  public ClusterConfig withoutFencing() {
    return copyWith(draft -> draft.unfenced = true);
  }

  /**
   * Returns a copy that authenticates to the ZooKeeper servers, and restricts the cluster's entries
   * to that user.
   *
   * @param file a file with one line, {@code name:password}, which must be the same on all nodes
   */
  public ClusterConfig withZooKeeperUser(Path file) {
    checkArgument(servers.isPresent(), "the embedded ZooKeeper generates its own user");
    return copyWith(draft -> draft.servers = servers.map(options -> options.withUser(file)));
  }

  /**
   * Returns a copy with an arbiter command. If one node has an arbiter, all nodes must have one.
   *
   * @param command the command, which is run by {@code sh} as described in {@code mirrorctl help
   *     quorum}
   */
  public ClusterConfig withArbiter(String command) {
    return copyWith(draft -> draft.arbiter = Optional.of(command));
  }

  MemberSettings settings(int nodeNumber) {
    return MemberSettings.of(nodeNumber).with(heartbeat());
  }

  /**
   * Returns the default ZooKeeper path under which the cluster is stored.
   *
   * @throws IllegalArgumentException if the cluster name is invalid
   */
  public static String root(String cluster) {
    return "/mirrorctl/" + checkCluster(cluster);
  }

  static String checkCluster(String name) {
    checkArgument(
        CLUSTER_NAME.matcher(name).matches(),
        "\"%s\" cannot be a cluster's name: a name consists of 1 to 64 letters, digits"
            + " and . _ -, and starts with a letter or digit",
        name);
    return name;
  }

  /**
   * Returns the heartbeat settings for the configured session timeout, which is rounded up to a
   * whole number of ticks.
   */
  Heartbeat heartbeat() {
    return heartbeat(sessionTimeout);
  }

  private static Heartbeat heartbeat(Optional<Duration> session) {
    long millis = session.orElse(DEFAULT_SESSION).toMillis();
    checkArgument(
        millis >= 1_000 && millis <= 600_000,
        "a session timeout of %s ms is out of range: it must be 1 s to 10 min",
        millis);
    int ticksPerRenewal = (int) Math.ceilDiv(millis, (long) RENEWALS_PER_SESSION * MAX_TICK_MILLIS);
    return new Heartbeat(
        (int) Math.ceilDiv(millis, (long) ticksPerRenewal * RENEWALS_PER_SESSION),
        ticksPerRenewal,
        RENEWALS_PER_SESSION);
  }

  private ClusterConfig copyWith(Consumer<Draft> change) {
    var draft = new Draft();
    change.accept(draft);
    return new ClusterConfig(
        cluster,
        node,
        number,
        draft.servers,
        embedded,
        draft.sessionTimeout,
        draft.fence,
        draft.reservations,
        draft.arbiter,
        paths,
        draft.unfenced);
  }

  /**
   * A mutable copy of some of this configuration's settings, used to build a modified
   * configuration.
   */
  private final class Draft {
    Optional<Duration> sessionTimeout = sessionTimeout();
    Optional<String> fence = fence();
    boolean reservations = reservations();
    Optional<String> arbiter = arbiter();
    boolean unfenced = unfenced();
    Optional<ZooKeeperOptions> servers = servers();
  }
}
