package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.node.answer.ReportedState.OfArray;
import java.util.List;
import java.util.Optional;

/**
 * A one-line summary of an array.
 *
 * @param setName the name in the superblocks, or empty if it is unknown
 * @param state one of the states of {@link ArrayDetail}, or one of three others: halted (the node
 *     is out of its cluster), path-lost (the node cannot reach the array's disks) or waiting (the
 *     array is configured but has not been started yet, or is restarting)
 * @param inSync the number of roles that have an in-sync member
 * @param slots the bitmap slots that are in use
 * @param map one character per role: U if the role has an in-sync member, otherwise _
 * @param namesake a human-readable warning if another array in the cluster has the same name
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
  /** The states in which this node's clients cannot use an array. */
  private static final ImmutableSet<String> UNAVAILABLE_STATES =
      ImmutableSet.of(
          OfArray.FAILED.word(),
          OfArray.HALTED.word(),
          OfArray.PATH_LOST.word(),
          OfArray.WAITING.word());

  /**
   * Returns the summary of a configured array that has not started yet. Only the name of such an
   * array is known.
   */
  public static ArraySummary waiting(String name) {
    return new ArraySummary(
        name,
        Optional.empty(),
        OfArray.WAITING.word(),
        false,
        0,
        0,
        0,
        "",
        List.of(),
        Optional.empty(),
        Optional.empty());
  }

  /** Returns whether a command has stopped the array to change it, and will start it again. */
  @JsonIgnore
  public boolean isRestarting() {
    return OfArray.WAITING.matches(state) && raidDisks > 0;
  }

  /** Returns whether the array is running on this node and every role has an in-sync member. */
  public boolean hasAllMembers() {
    return raidDisks > 0 && inSync == raidDisks && !UNAVAILABLE_STATES.contains(state);
  }

  /**
   * Returns a copy of this summary for an array that is unavailable. The copy has the given state,
   * which is {@code halted}, {@code path-lost} or {@code waiting}.
   */
  public ArraySummary unavailable(String newState) {
    return new ArraySummary(
        name,
        setName,
        newState,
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
