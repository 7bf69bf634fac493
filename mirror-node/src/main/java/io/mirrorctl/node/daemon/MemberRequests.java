package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.node.daemon.NodeRequest.Previewable;
import java.util.Optional;

/** The requests that change the members of an array. See {@link NodeRequest}. */
interface MemberRequests {

  /** Adds a disk. */
  @JsonTypeName("add")
  record Add(String array, String disk, boolean force) implements Previewable<ArrayDetail> {
    public Add {
      ArrayNameValidator.check(array);
      RequestArguments.checkDisk(disk);
    }
  }

  /**
   * Specifies the local path of a disk that another node is adding.
   *
   * @param disk the disk, or empty if it is not available on this node
   */
  @JsonTypeName("confirm")
  record Confirm(String array, Optional<String> disk) implements NodeRequest<ArrayDetail> {
    public Confirm {
      ArrayNameValidator.check(array);
      disk.ifPresent(RequestArguments::checkDisk);
    }
  }

  /** Stops using a member. */
  @JsonTypeName("fail")
  record Fail(String array, String disk) implements NodeRequest<ArrayDetail> {
    public Fail {
      ArrayNameValidator.check(array);
      RequestArguments.checkDisk(disk);
    }
  }

  /** Removes a faulty member or a spare. */
  @JsonTypeName("remove")
  record Remove(String array, String disk) implements Previewable<ArrayDetail> {
    public Remove {
      ArrayNameValidator.check(array);
      RequestArguments.checkDisk(disk);
    }
  }

  /**
   * Re-adds a former member.
   *
   * @param force whether to re-add the disk even if it may hold the only readable copy of some
   *     data; nodes of earlier releases reject this key
   */
  @JsonTypeName("re-add")
  record ReAdd(
      String array, String disk, @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean force)
      implements Previewable<ArrayDetail> {
    public ReAdd {
      ArrayNameValidator.check(array);
      RequestArguments.checkDisk(disk);
    }

    /** Creates a request that overrides no safety check. */
    public ReAdd(String array, String disk) {
      this(array, disk, false);
    }
  }

  /**
   * Replaces a member with a new disk. The field {@code disk} names the old member, and the field
   * {@code with} names the new disk. The old member stays in use until the new disk has been
   * rebuilt.
   *
   * @param resume whether to succeed without a change if this replacement is in progress or
   *     complete; nodes of earlier releases reject this key
   */
  @JsonTypeName("replace")
  record Replace(
      String array,
      String disk,
      String with,
      boolean force,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean resume)
      implements Previewable<ArrayDetail> {
    public Replace {
      ArrayNameValidator.check(array);
      RequestArguments.checkDisk(disk);
      RequestArguments.checkDisk(with);
    }

    /** Creates a request for a replacement that has not begun. */
    public Replace(String array, String disk, String with, boolean force) {
      this(array, disk, with, force, false);
    }
  }

  /**
   * Waits for the rebuild that a {@link Replace} has started, and then removes the old disk unless
   * it may hold the only good copy of some data. Progress is reported as {@link SyncState}. Nodes
   * of earlier releases reject this request.
   */
  @JsonTypeName("finish-replace")
  record FinishReplace(String array, String disk, String with) implements Previewable<ArrayDetail> {
    public FinishReplace {
      ArrayNameValidator.check(array);
      RequestArguments.checkDisk(disk);
      RequestArguments.checkDisk(with);
    }
  }
}
