package io.mirrorctl.node.cluster;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.dlm.cluster.PathPolicy;
import io.mirrorctl.dlm.member.Heartbeat;
import io.mirrorctl.dlm.member.MemberSettings;
import io.mirrorctl.dlm.zookeeper.EmbeddedZooKeeper;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.function.Consumer;
import java.util.regex.Pattern;

/**
 * Which cluster a node belongs to, and how it gets there.
 *
 * @param cluster its name
 * @param node the node's name
 * @param number the node's number, if it is to have this one
 * @param servers how to reach ZooKeeper, with a root of the cluster's name, as {@link #root}; or
 *     else
 * @param embedded the ZooKeeper that is to run in this process
 * @param sessionTimeout after which a silent node counts as dead, if this node begins the cluster
 * @param fence shell command that makes sure that a dead node can write no more
 * @param reservations whether the disks do, by persistent reservations; on all nodes or on none
 * @param arbiter shell command that decides whether this node goes on when nodes are lost
 * @param paths what the node does about members that it alone does not reach
 */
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
    PathPolicy paths) {
  private static final Pattern CLUSTER = Pattern.compile("[A-Za-z0-9][A-Za-z0-9._-]{0,63}");

  /** Renewals of the lease in a session. */
  private static final int RENEWALS = 6;

  private static final int LONGEST_TICK_MILLIS = 10_000;

  /** A session that is not asked for otherwise. */
  public static final Duration DEFAULT_SESSION = Duration.ofSeconds(10);

  /** Refuses what cannot be meant, with {@link IllegalArgumentException}. */
  public ClusterConfig {
    checkCluster(cluster);
    NodeNumbers.checkName(node);
    checkArgument(
        servers.isPresent() != embedded.isPresent(),
        "either servers or an embedded one are needed");
    var _ = heartbeat(sessionTimeout);
  }

  /**
   * A node that meets the others in a ZooKeeper, with the defaults of {@code mirrorctl node}.
   *
   * @param zookeeper its servers: {@code host:port}, several with commas; after the last one a
   *     path, if clusters are kept below that path instead of {@code /mirrorctl}
   */
  public static ClusterConfig of(String cluster, String node, String zookeeper) {
    return new ClusterConfig(
        cluster,
        node,
        OptionalInt.empty(),
        Optional.of(ZooKeeperPlace.of(zookeeper, Optional.empty()).cluster(cluster)),
        Optional.empty(),
        Optional.empty(),
        Optional.empty(),
        false,
        Optional.empty(),
        PathPolicy.LEAVE);
  }

  /** The same with another session timeout, from 1 s on. */
  public ClusterConfig withSessionTimeout(Duration timeout) {
    return changed(draft -> draft.sessionTimeout = Optional.of(timeout));
  }

  /**
   * The same with a fence command.
   *
   * @param command run by {@code sh} as {@code mirrorctl help fencing} says
   */
  public ClusterConfig withFence(String command) {
    return changed(draft -> draft.fence = Optional.of(command));
  }

  /**
   * The same with disks that keep dead nodes out themselves, by persistent reservations. All nodes
   * need it then, and SCSI or NVMe disks that can do that.
   */
  public ClusterConfig withReservations() {
    return changed(draft -> draft.reservations = true);
  }

  /**
   * The same with an arbiter, which all nodes need then.
   *
   * @param command run by {@code sh} as {@code mirrorctl help quorum} says
   */
  public ClusterConfig withArbiter(String command) {
    return changed(draft -> draft.arbiter = Optional.of(command));
  }

  MemberSettings settings(int claimed) {
    return MemberSettings.of(claimed).with(heartbeat());
  }

  /**
   * Where in ZooKeeper the cluster is kept, unless another root was chosen.
   *
   * @throws IllegalArgumentException if the cluster cannot have this name
   */
  public static String root(String cluster) {
    return "/mirrorctl/" + checkCluster(cluster);
  }

  static String checkCluster(String name) {
    checkArgument(
        CLUSTER.matcher(name).matches(),
        "\"%s\" cannot be a cluster's name: 1 to 64 letters, digits and . _ -, a letter or digit first",
        name);
    return name;
  }

  /** The heartbeat with about this session timeout. */
  Heartbeat heartbeat() {
    return heartbeat(sessionTimeout);
  }

  private static Heartbeat heartbeat(Optional<Duration> session) {
    long millis = session.orElse(DEFAULT_SESSION).toMillis();
    checkArgument(
        millis >= 1_000 && millis <= 600_000,
        "a session timeout of %s ms: it must be 1 s to 10 min",
        millis);
    int send = (int) Math.ceilDiv(millis, (long) RENEWALS * LONGEST_TICK_MILLIS);
    return new Heartbeat((int) Math.ceilDiv(millis, (long) send * RENEWALS), send, RENEWALS);
  }

  private ClusterConfig changed(Consumer<Draft> change) {
    var draft = new Draft();
    change.accept(draft);
    return new ClusterConfig(
        cluster,
        node,
        number,
        servers,
        embedded,
        draft.sessionTimeout,
        draft.fence,
        draft.reservations,
        draft.arbiter,
        paths);
  }

  /** What a copy can have otherwise; it begins with the values of this one. */
  private final class Draft {
    Optional<Duration> sessionTimeout = sessionTimeout();
    Optional<String> fence = fence();
    boolean reservations = reservations();
    Optional<String> arbiter = arbiter();
  }
}
