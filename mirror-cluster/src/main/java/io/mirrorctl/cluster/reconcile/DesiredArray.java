package io.mirrorctl.cluster.reconcile;

import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * An array that a node should run, with the settings that apply to every start. An operator's
 * {@code --force} and {@code --run} apply to one start only, so they are a {@link StartPermission}
 * and not part of this record.
 *
 * @param name the name of the array on this node
 * @param uuid the UUID of the array, unless only its disks identify it
 * @param disks the listed disks. For a remembered array, these are the paths, patterns and URLs at
 *     which its members were last seen
 */
public record DesiredArray(
    String name, Source source, Optional<UUID> uuid, List<String> disks, Settings settings) {

  /** The origin of a desired array. Of two declarations of one name, the earlier constant wins. */
  public enum Source {
    /** The node's {@code --assemble} option. */
    COMMAND_LINE,
    /** The node's configuration file. */
    CONFIGURATION,
    /** The record of a volume, whose members are found in pools. */
    VOLUME,
    /** A record in the cluster or in the node's state directory. */
    REMEMBERED,
    /** An operator's command, which is executed once and never declared. */
    COMMAND,
    /** An array that went offline, and restarts with the disks and settings that it had. */
    RESTART
  }

  /** What an automatic start does if members are still missing after the grace period. */
  public enum MissingDisks {
    /** The array keeps waiting ({@code run: false}). */
    WAIT,
    /**
     * The array starts if the node or its cluster can prove that the available disks are current.
     */
    START_IF_PROVEN,
    /** The array starts with the available disks ({@code run: true}). */
    START
  }

  /**
   * The options with which an array starts.
   *
   * @param readOnly whether nothing is written to the disks, not even metadata
   * @param coherent whether the requests of different nodes are serialized
   */
  public record Settings(boolean readOnly, boolean coherent, MissingDisks missingDisks) {
    /** Creates settings with the default rule for missing disks. */
    public Settings(boolean readOnly, boolean coherent) {
      this(readOnly, coherent, MissingDisks.START_IF_PROVEN);
    }
  }

  public DesiredArray {
    disks = List.copyOf(disks);
  }

  /** Returns a copy that lists other disks. */
  public DesiredArray withDisks(List<String> others) {
    return new DesiredArray(name, source, uuid, others, settings);
  }
}
