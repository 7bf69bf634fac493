package io.mirrorctl.node.daemon.why;

import io.mirrorctl.core.array.ArrayWait;
import io.mirrorctl.node.cluster.ClusterLook;
import io.mirrorctl.node.daemon.ArrayLocks;
import io.mirrorctl.node.daemon.arrays.AbsentArray;
import io.mirrorctl.node.daemon.arrays.AnnouncedDisks;
import io.mirrorctl.node.daemon.meter.UnderWay;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * What a node sees of waiters, at one moment; times are milliseconds.
 *
 * @param self the node's name
 * @param cluster empty if it belongs to none, or its own parts do not say
 * @param silence why they do not
 * @param arrays those in use
 * @param away shared ones that are not, until something is over
 * @param commands that are being carried out, in the order in which they came
 */
record WaitSources(
    String self,
    Optional<ClusterLook> cluster,
    Optional<String> silence,
    List<OfArray> arrays,
    List<AbsentArray> away,
    List<Command> commands) {

  /**
   * An array.
   *
   * @param clients requests of clients
   * @param inside what is in the way of requests
   * @param disks those with requests under way
   * @param workingCopies the in-sync disks that respond
   * @param working what is being copied or checked: resync, recovery, check, repair or checksums
   * @param paused whether copying is, with something left to copy
   * @param searched disks that other nodes are adding
   * @param shared if it is
   */
  record OfArray(
      String name,
      Optional<UnderWay.Oldest> clients,
      List<ArrayWait> inside,
      List<Disk> disks,
      List<String> workingCopies,
      Optional<String> working,
      boolean paused,
      List<AnnouncedDisks.Searched> searched,
      Optional<Shared> shared) {}

  /** A member with requests under way. */
  record Disk(String name, UnderWay.Oldest requests) {}

  /**
   * An array that is shared.
   *
   * @param slot this node's
   * @param nodes that have, or had, the other slots
   * @param locks empty if ZooKeeper does not say
   * @param left slots of nodes that are gone, which are not taken over yet
   */
  record Shared(
      int slot, Map<Integer, String> nodes, Optional<ArrayLocks> locks, List<Left> left) {}

  /**
   * A slot that waits for its takeover.
   *
   * @param node whose it was
   * @param atLeastMillis since this node has seen it
   * @param trouble why the last attempt of this node failed
   */
  record Left(int slot, String node, long atLeastMillis, Optional<String> trouble) {}

  /**
   * What an operator has asked for.
   *
   * @param disk that the array, which is being stopped, has failed, and whose answers are waited
   *     for
   */
  record Command(String text, Optional<String> array, Optional<String> disk, long millis) {}
}
