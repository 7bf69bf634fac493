package io.mirrorctl.core.env;

import com.google.common.collect.Comparators;
import java.time.Duration;

/**
 * The timeouts that determine how long clients stall when part of a cluster fails.
 *
 * <p>Each layer's timeout gives the layer below enough time to handle a failure. If an upper layer
 * timed out first, one failed disk would make clients abandon a healthy node, or would make nodes
 * eject each other. Only the ZooKeeper session timeout is configurable.
 */
public final class Timeouts {
  /** The time within which a connection is reestablished after a simple reset. */
  public static final Duration RECONNECT = Duration.ofSeconds(2);

  /**
   * The maximum time from the end of a network outage until a connection is reestablished. The time
   * includes the backoff delay before the successful attempt.
   */
  public static final Duration RECONNECT_AFTER_OUTAGE = RECONNECT.multipliedBy(2);

  /** The time for which a node tries to reach a disk before it reports the disk as unreachable. */
  public static final Duration PATH_PROBE = RECONNECT;

  /**
   * The time for which a connected disk can be unresponsive before a clustered array marks it as
   * failed.
   */
  public static final Duration SLOW_DISK = Duration.ofSeconds(20);

  /**
   * The time after which a probe of a disk that completes no request would reveal nothing new. This
   * time never causes a disk to be failed; it only saves the probes once a failure is suspected.
   */
  public static final Duration SILENT_DISK = SLOW_DISK.dividedBy(2);

  /**
   * The time allowed for marking a disk as failed, which involves writing superblocks and
   * exchanging messages.
   */
  private static final Duration MEMBER_CHANGE = Duration.ofSeconds(6);

  /**
   * The maximum time for which a disk server delays its shutdown, so that the nodes can stop using
   * its disk. During this delay, the nodes check that another copy of the data is reachable, and
   * mark the server's disk as failed.
   */
  public static final Duration DISK_RELEASE = PATH_PROBE.plus(MEMBER_CHANGE);

  /**
   * The time for which a client waits for the response to a request that it has sent to a node. The
   * timeout is long enough for the node to detect a slow disk, probe it, wait for the probes of the
   * other nodes, and mark the disk as failed.
   */
  public static final Duration NODE_REQUEST =
      SLOW_DISK.plus(PATH_PROBE.multipliedBy(2)).plus(MEMBER_CHANGE);

  /**
   * The maximum time for which a node can keep other nodes waiting. A node that exceeds this time
   * is ejected.
   */
  public static final Duration PEER_RESPONSE = NODE_REQUEST.plusSeconds(5);

  /** The interval at which every candidate for failover contacts a node. */
  public static final Duration FAILOVER_HEARTBEAT = Duration.ofSeconds(1);

  /** The interval at which the holder of an array renews its failover lease. */
  public static final Duration FAILOVER_RENEWAL = FAILOVER_HEARTBEAT.multipliedBy(2);

  /** The time after which an unanswered heartbeat is also sent to the other nodes. */
  public static final Duration FAILOVER_HEDGE = Duration.ofSeconds(1);

  /** The time for which a node works on a failover request. */
  public static final Duration FAILOVER_REQUEST = Duration.ofSeconds(5);

  /**
   * The time for which a node that has regained ZooKeeper replaces no holder, because the holder
   * may not have been able to renew either.
   */
  public static final Duration FAILOVER_SETTLING = Duration.ofSeconds(5);

  /** The lead of the previous holder's host after all nodes have restarted. */
  public static final Duration FAILOVER_HEAD_START = Duration.ofSeconds(5);

  /** How long a holder that shuts down waits for its successor to start the services. */
  public static final Duration FAILOVER_HANDOVER = Duration.ofSeconds(15);

  /** The interval at which the heartbeat of a standby is written to the record. */
  public static final Duration STANDBY_REFRESH = Duration.ofSeconds(5);

  /** The time after which a silent candidate counts as offline. */
  public static final Duration STANDBY_SILENCE = STANDBY_REFRESH.multipliedBy(3);

  /**
   * The time that the destination of a move has to accept it, and then to acquire the array after
   * its release.
   */
  public static final Duration MOVE_RESERVATION = Duration.ofSeconds(10);

  /** The time for which a host does not take an array after its services have failed there. */
  public static final Duration FAILOVER_ABSTENTION = Duration.ofMinutes(10);

  /**
   * The time after which a holder without a connection gives way to a standby. It lets the
   * attachment abandon two unresponsive nodes.
   */
  public static final Duration FAILOVER_GIVE_UP = NODE_REQUEST.multipliedBy(2);

  private Timeouts() {}

  /**
   * Returns how long a failover lease lasts after a renewal was sent. The lease must outlast the
   * death of ZooKeeper's leader. The last renewal can then be {@link #FAILOVER_RENEWAL} old, a node
   * needs two thirds of the session timeout to notice a silent server, and a connection attempt can
   * waste another third. Three seconds remain in reserve.
   */
  public static Duration failoverLease(Duration sessionTimeout) {
    return sessionTimeout.plus(FAILOVER_RENEWAL).plusSeconds(3);
  }

  /**
   * Returns how long a node must see no renewal before it replaces the holder. The margin covers
   * the drift of clocks, and the time that the holder needs to kill its services.
   */
  public static Duration failoverTakeover(Duration lease) {
    return lease.plusSeconds(3);
  }

  /**
   * Returns the default time after which a shared attachment without contact is revoked. It lets
   * the attachment abandon an unresponsive node, and then wait for the death of two nodes.
   */
  public static Duration sharedIo(Duration sessionTimeout) {
    return Comparators.max(
        NODE_REQUEST.multipliedBy(2),
        NODE_REQUEST.plusSeconds(10).plus(sessionTimeout.multipliedBy(2)));
  }

  /**
   * Returns how long requests wait for a disconnected disk server before the nodes probe the disk.
   * The wait has to suit two kinds of failure. The first is the death of a host that runs both the
   * disk server and a node. In that case, the probes should finish at the moment when the dead
   * node's ZooKeeper session expires. The second is a single node losing its connection to the disk
   * server. That node should have time to leave the array before the probes start.
   */
  public static Duration unreachableDisk(Duration sessionTimeout) {
    Duration beforeProbes = sessionTimeout.minus(PATH_PROBE);
    return Comparators.min(SLOW_DISK, Comparators.max(RECONNECT.multipliedBy(4), beforeProbes));
  }
}
