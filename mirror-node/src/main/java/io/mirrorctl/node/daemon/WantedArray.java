package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * An array that a node is configured to run.
 *
 * @param name the name of the array on this node
 * @param disks the names of its members; empty if {@code uuid} is set
 * @param uuid the UUID of the array; the node searches the configured disks for the array's members
 * @param run whether to start the array even if members are missing; a starting node waits for the
 *     missing members first
 * @param readOnly whether the array is read-only, so that not even metadata is written to its disks
 * @param coherent whether to serialize the requests of different nodes
 * @param requiresAllDisks whether an automatic start requires all members, even if the cluster can
 *     confirm that the available disks are current
 */
@Api
public record WantedArray(
    String name,
    List<String> disks,
    Optional<UUID> uuid,
    boolean run,
    boolean readOnly,
    boolean coherent,
    boolean requiresAllDisks) {

  /**
   * Creates an entry that does not require all disks to be present. The array is allowed to start
   * degraded if the cluster can prove that the available disks are up to date.
   */
  public WantedArray(
      String name,
      List<String> disks,
      Optional<UUID> uuid,
      boolean run,
      boolean readOnly,
      boolean coherent) {
    this(name, disks, uuid, run, readOnly, coherent, false);
  }

  public WantedArray {
    ArrayNameValidator.check(name);
    disks = List.copyOf(disks);
    checkArgument(
        disks.isEmpty() == uuid.isPresent(), "array %s needs either its disks or its uuid", name);
  }

  /**
   * Validates an array name.
   *
   * @throws IllegalArgumentException if the name is invalid
   */
  @Internal
  public static void checkName(String name) {
    ArrayNameValidator.check(name);
  }
}
