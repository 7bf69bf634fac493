package io.mirrorctl.core.env;

import com.google.common.collect.Comparators;
import java.time.Duration;

/**
 * The timeouts that determine how long a failure in a cluster stalls clients.
 *
 * <p>Each layer waits longer than the layer below it needs to handle a failure. Otherwise, one
 * failed disk would make clients abandon a healthy node, or nodes eject each other. Only the
 * ZooKeeper session timeout is configurable.
 */
public final class Timeouts {
  /** A connection that was merely reset is reestablished within this time. */
  public static final Duration RECONNECT = Duration.ofSeconds(2);

  /** After a network outage, a backoff can precede the attempt that reconnects. */
  public static final Duration RECONNECT_AFTER_OUTAGE = RECONNECT.multipliedBy(2);

  /** How long a node tries to reach a disk before it reports that it cannot. */
  public static final Duration PATH_PROBE = RECONNECT;

  /** How long a disk of a shared array may be connected without responding before it is failed. */
  public static final Duration SLOW_DISK = Duration.ofSeconds(20);

  /** The allowance for writing superblocks and exchanging messages when a disk is failed. */
  private static final Duration MEMBER_CHANGE = Duration.ofSeconds(6);

  /**
   * How long a stopping disk server waits for the nodes to probe another copy and fail its disk.
   */
  public static final Duration DISK_RELEASE = PATH_PROBE.plus(MEMBER_CHANGE);

  /**
   * How long a client waits for a connected node. In this time the node detects a slow disk, probes
   * it, lets the other nodes probe it, and fails it.
   */
  public static final Duration NODE_REQUEST =
      SLOW_DISK.plus(PATH_PROBE.multipliedBy(2)).plus(MEMBER_CHANGE);

  /** A node that keeps other nodes waiting for this long is ejected. */
  public static final Duration PEER_RESPONSE = NODE_REQUEST.plusSeconds(5);

  private Timeouts() {}

  /**
   * Returns how long requests wait for a disk server without a connection before the nodes probe
   * it. The probes of a dead host's disk then end when the session of its node expires. The result
   * leaves a node that is cut off from the server alone enough time to give up the array first.
   */
  public static Duration unreachableDisk(Duration sessionTimeout) {
    Duration beforeProbes = sessionTimeout.minus(PATH_PROBE);
    return Comparators.min(SLOW_DISK, Comparators.max(RECONNECT.multipliedBy(4), beforeProbes));
  }
}
