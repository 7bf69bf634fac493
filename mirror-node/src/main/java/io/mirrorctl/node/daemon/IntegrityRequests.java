package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.core.array.Checksums;
import io.mirrorctl.node.daemon.NodeRequest.Previewable;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * The requests that verify, repair and synchronize the data of an array. See {@link NodeRequest}.
 */
interface IntegrityRequests {

  /**
   * Turns checksums on or off, or changes which reads are verified. Nodes of earlier releases
   * reject this request.
   *
   * @param on whether to enable checksums; empty to leave them unchanged
   * @param verifyReads the reads to verify; if omitted, the previous setting applies, or {@code
   *     cached} if there is no previous setting
   */
  @JsonTypeName("change-checksums")
  record ChangeChecksums(String array, Optional<Boolean> on, Optional<Checksums.Verify> verifyReads)
      implements Previewable<ArrayDetail> {
    public ChangeChecksums {
      ArrayNameValidator.check(array);
      checkArgument(on.isPresent() || verifyReads.isPresent(), "nothing to change");
      checkArgument(
          on.orElse(true) || verifyReads.isEmpty(), "reads cannot be verified without checksums");
    }
  }

  /**
   * Compares all members and, if requested, makes them identical. The operation stops when its
   * client disconnects. Progress is reported as {@link SyncState}. Only the commands of earlier
   * releases ask for a repair in this way; the node refuses to report success to them if the repair
   * leaves anything unchanged.
   *
   * @param from the member to copy from; valid only if {@code repair} is set
   * @param mend whether a check rewrites data that checksums prove incorrect; nodes of earlier
   *     releases reject this key
   */
  @JsonTypeName("scrub")
  record Scrub(
      String array,
      boolean repair,
      Optional<String> from,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean mend)
      implements NodeRequest<ScrubResult> {
    public Scrub {
      ArrayNameValidator.check(array);
      checkArgument(repair || from.isEmpty(), "a source member can be specified only for a repair");
      checkArgument(!(repair && mend), "mend cannot be combined with a repair, which includes it");
    }

    /** Returns a request that only compares the members. */
    public static Scrub checking(String array) {
      return new Scrub(array, false, Optional.empty(), false);
    }

    /**
     * Returns a copy with the given setting for automatic repair. If automatic repair is enabled, a
     * check rewrites data that the checksums show to be incorrect.
     */
    public Scrub withMend(boolean value) {
      return new Scrub(array, repair, from, value);
    }
  }

  /**
   * Repairs the differences between the members, or salvages the damaged blocks. Nodes of earlier
   * releases, whose repair overwrites copies without proof, reject this request.
   *
   * @param from the member whose copies are kept
   * @param accept whether to salvage the damaged blocks instead of comparing the members
   * @param force with {@code accept}, whether to proceed while a member is missing; otherwise,
   *     whether {@code from} overrides checksums and majorities
   */
  @JsonTypeName("repair")
  record Repair(String array, Optional<String> from, boolean accept, boolean force)
      implements NodeRequest<RepairResult> {
    public Repair {
      ArrayNameValidator.check(array);
      checkArgument(
          !force || accept || from.isPresent(), "force requires a source member or accept");
    }
  }

  /**
   * Checks an array like {@link Scrub}, but resumes where an interrupted check stopped. The result
   * also includes damage that was recorded earlier.
   *
   * @param restart whether to start at the beginning even if an interrupted check could be resumed
   */
  @JsonTypeName("check")
  record Check(String array, boolean mend, boolean restart)
      implements NodeRequest<ConsistencyCheckResult> {
    public Check {
      ArrayNameValidator.check(array);
    }
  }

  /** Checks and mends a whole array like {@link Check}, and converts its checksums. */
  @JsonTypeName("convert-checksums")
  record ConvertChecksums(String array) implements NodeRequest<ConsistencyCheckResult> {
    public ConvertChecksums {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Asks whether reads of damaged sectors fail on the node. Release 0.6, where they succeed,
   * rejects this request as unknown.
   */
  @JsonTypeName("verifies-reads")
  record VerifiesReads() implements NodeRequest.Query<Boolean> {}

  /**
   * Queries the damage that is recorded for an array.
   *
   * @param acknowledge whether to clear the list of uncertain sectors and delete the saved copies
   *     before reporting
   */
  @JsonTypeName("damage")
  record Damage(String array, boolean acknowledge) implements NodeRequest<DamageReport> {
    public Damage {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Controls resync, recovery, check and repair. Speeds are in bytes per second, and a maximum of 0
   * means no limit.
   *
   * @param remember whether the limits are permanent, and apply on all nodes
   * @param forget whether to return to the default limits
   */
  @JsonTypeName("sync")
  record Sync(
      String array,
      boolean pause,
      boolean resume,
      boolean cancel,
      OptionalLong min,
      OptionalLong max,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean remember,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean forget)
      implements NodeRequest<ArrayDetail> {
    public Sync {
      ArrayNameValidator.check(array);
      checkArgument(!(pause && resume), "cannot pause and resume in the same request");
      boolean hasLimits = min.isPresent() || max.isPresent();
      checkArgument(!remember || hasLimits, "there are no limits to remember");
      checkArgument(!forget || !hasLimits, "cannot set and forget limits in the same request");
    }

    /** Creates a request whose limits are temporary. */
    public Sync(
        String array,
        boolean pause,
        boolean resume,
        boolean cancel,
        OptionalLong min,
        OptionalLong max) {
      this(array, pause, resume, cancel, min, max, false, false);
    }

    /** Returns a request that pauses the running operation. */
    public static Sync pausing(String array) {
      return new Sync(array, true, false, false, OptionalLong.empty(), OptionalLong.empty());
    }

    /** Returns a request that resumes a paused operation. */
    public static Sync resuming(String array) {
      return new Sync(array, false, true, false, OptionalLong.empty(), OptionalLong.empty());
    }

    /** Returns a request that cancels the running check or repair. */
    public static Sync cancelling(String array) {
      return new Sync(array, false, false, true, OptionalLong.empty(), OptionalLong.empty());
    }

    /** Returns a request that only changes the speed limits. */
    public static Sync limiting(String array, OptionalLong min, OptionalLong max) {
      return new Sync(array, false, false, false, min, max);
    }
  }
}
