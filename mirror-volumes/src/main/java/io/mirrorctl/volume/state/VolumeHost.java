package io.mirrorctl.volume.state;

import io.mirrorctl.volume.Volumes;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;

/**
 * What {@link Volumes} needs from its node, apart from the records.
 *
 * <p>Threading: any thread. Only the methods that throw {@link IOException} may block.
 */
public interface VolumeHost {
  /** Returns the name of the cluster, or empty on a single host. */
  Optional<String> cluster();

  /**
   * Returns all pools of the cluster or the host, including those that are unavailable. The trash
   * entries of a pool that stays absent from this list are dropped.
   */
  List<KnownPool> pools();

  /**
   * Returns whether an operator has replaced a pool, and no host has adopted it since. A pool that
   * is merely unknown may be intact.
   */
  boolean isReplaced(UUID pool);

  /** Returns the number of this node's latest incarnation. A single host returns a constant. */
  long incarnation();

  /**
   * Returns whether an incarnation is known to have left the cluster. The result is false for one
   * that has joined so recently that this node does not know it yet.
   */
  boolean hasDeparted(long incarnation);

  /** Returns the incarnations to fence at a pool, as a map from node number to the latest one. */
  Map<Integer, Long> departedNodes() throws IOException;

  /**
   * Returns whether this node holds the cluster lock of the reconciliation loop, and has a valid
   * lease. The result is always true on a single host.
   */
  boolean isCoordinator();

  /** Returns whether this node has a valid lease and knows all pools, as a coordinator does. */
  boolean mayAct();

  /**
   * Throws unless a volume may be added under this name: all nodes support volumes, they are at
   * most {@link VolumeLimits#MAX_NODES}, and no ordinary array has the name.
   */
  void checkNewVolume(String name) throws IOException;

  /** Returns the nodes that run release 0.6, which would report an unfinished copy as lost. */
  List<String> earlierNodes() throws IOException;

  /** Returns the array with this UUID, if it is running on this node. */
  Optional<RunningVolume> running(UUID array);

  /** Returns whether a node of the cluster is running the array with this UUID. */
  boolean isRunningAnywhere(UUID array) throws IOException;

  /**
   * Returns the files in known pools of the array that has run last under a name on this node. The
   * node's state directory holds them, so a restore of the cluster's store does not change them.
   */
  List<VolumeFile> lastUsedFiles(String name) throws IOException;

  /** Returns whether no live node is running or starting a deleted volume any longer. */
  boolean isDroppedEverywhere(VolumeRecord deleted) throws IOException;

  /**
   * Removes what else the cluster or the host has stored about a deleted volume's UUID. The name
   * may already belong to another array. This method is idempotent.
   */
  void purge(VolumeRecord deleted) throws IOException;

  /** Connects to a node that runs the volume of a grant, at another site. */
  ReplicaLink connect(String grant) throws IOException;
}
