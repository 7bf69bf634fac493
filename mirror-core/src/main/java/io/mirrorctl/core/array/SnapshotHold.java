package io.mirrorctl.core.array;

import java.io.IOException;
import java.time.Duration;
import java.util.Optional;

/**
 * The brief pause of an array's I/O during which a snapshot fixes its point in time; see
 * docs/protocols/snapshots.md. Unlike a change of members, it writes nothing, and each node ends
 * its own pause after {@link #LIMIT}. It can therefore fail without any effect on the array.
 *
 * <p>Threading: any thread, but one hold at a time.
 */
public interface SnapshotHold {
  /** How long a node waits for its requests in flight. */
  Duration DRAIN_TIMEOUT = Duration.ofSeconds(2);

  /** The longest time for which a node pauses its I/O. */
  Duration LIMIT = Duration.ofSeconds(5);

  /** Why a hold does not prove that the in-sync members were identical and unchanged. */
  enum Obstacle {
    /** The in-sync members may differ until a resync has finished. */
    RESYNC,
    /** A node has died, or has stopped using the array. */
    TAKEOVER,
    /** A member is failing or unreachable, or the set of members has changed. */
    MEMBER,
    /** Requests did not complete in time, or the pause has reached its limit. */
    TIMEOUT,
    /** A node runs a release without snapshots. */
    UNSUPPORTED
  }

  /**
   * Runs a task while no node has a request in flight. The task must end well within {@link
   * #LIMIT}.
   *
   * @return empty if the task has run, and the hold has lasted on every node until it ended.
   *     Otherwise the task may or may not have run
   * @throws IOException if this node cannot reach the other nodes
   */
  Optional<Obstacle> onAllNodes(Runnable task) throws IOException;

  /** Pauses this node's I/O, unless there is an obstacle. */
  Optional<Obstacle> begin();

  /** Resumes this node's I/O. The result is empty only if the pause has lasted since its start. */
  Optional<Obstacle> end();
}
