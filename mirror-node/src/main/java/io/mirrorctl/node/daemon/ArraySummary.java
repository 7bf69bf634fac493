package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.google.common.collect.ImmutableSet;
import java.util.List;
import java.util.Optional;

/**
 * An array in one line.
 *
 * @param setName the name in the superblocks; empty if it is not known
 * @param state as in {@link ArrayDetail}, or halted while its node is out of its cluster, or
 *     path-lost while its node does not reach its disks, or waiting if it is configured and was not
 *     in use yet
 * @param inSync roles with a member that holds all data
 * @param slots of the bitmap that somebody has
 * @param map a letter for each role: U if it has one, else _
 * @param namesake says so for people if another array of the cluster has the same name
 */
public record ArraySummary(
    String name,
    @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<String> setName,
    String state,
    boolean readOnly,
    long sizeBytes,
    int raidDisks,
    int inSync,
    String map,
    List<ArrayDetail.Slot> slots,
    @JsonInclude(JsonInclude.Include.ALWAYS) Optional<SyncState> sync,
    @JsonInclude(JsonInclude.Include.NON_ABSENT) Optional<String> namesake) {
  /** States of an array that clients of this node cannot use; {@code waiting} has no members. */
  private static final ImmutableSet<String> OUT_OF_USE =
      ImmutableSet.of("failed", "halted", "path-lost");

  /** An array that the node is to have, and of which it knows no more. */
  public static ArraySummary waiting(String name) {
    return new ArraySummary(
        name,
        Optional.empty(),
        "waiting",
        false,
        0,
        0,
        0,
        "",
        List.of(),
        Optional.empty(),
        Optional.empty());
  }

  /** Whether it is in use here, and each role has a member that holds all data. */
  public boolean hasAllMembers() {
    return raidDisks > 0 && inSync == raidDisks && !OUT_OF_USE.contains(state);
  }

  /** As clients of the first release know it. */
  public ArraySummary withoutSetName() {
    return new ArraySummary(
        name,
        Optional.empty(),
        state,
        readOnly,
        sizeBytes,
        raidDisks,
        inSync,
        map,
        slots,
        sync,
        Optional.empty());
  }

  /** The array while it is not in use, as halted or path-lost. */
  public ArraySummary gone(String now) {
    return new ArraySummary(
        name,
        setName,
        now,
        readOnly,
        sizeBytes,
        raidDisks,
        inSync,
        map,
        List.of(),
        Optional.empty(),
        Optional.empty());
  }
}
