package io.mirrorctl.node.daemon;

import static com.google.common.base.Preconditions.checkArgument;
import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeName;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.node.daemon.NodeRequest.Previewable;
import java.util.OptionalInt;
import java.util.OptionalLong;

/** The requests that change the size or the format of an array. See {@link NodeRequest}. */
interface LayoutRequests {

  /**
   * Changes the number of members or the size of the array.
   *
   * @param sizeBytes the new size, or {@link #LARGEST} for the largest size that the members allow
   * @param assumeClean whether the added space is assumed to be identical on all members
   */
  @JsonTypeName("grow")
  record Grow(
      String array, OptionalInt members, OptionalLong sizeBytes, boolean force, boolean assumeClean)
      implements Previewable<ArrayDetail> {
    /** The largest size that the members allow. */
    public static final long LARGEST = Long.MAX_VALUE;

    public Grow {
      ArrayNameValidator.check(array);
      checkArgument(members.isPresent() || sizeBytes.isPresent(), "nothing to grow");
      checkArgument(
          sizeBytes.orElse(1) > 0,
          "the size must be positive, but is %s bytes",
          sizeBytes.orElse(1));
    }
  }

  /**
   * Changes the kind of the array's bitmap.
   *
   * @param chunkBytes the size that one bit covers; if omitted, the previous size is kept or a
   *     suitable size is chosen
   * @param slots the number of slots of a clustered bitmap; the default number if omitted
   * @param force whether to accept disks on which other nodes might not see the same data; nodes of
   *     earlier releases reject this key
   */
  @JsonTypeName("change-bitmap")
  record ChangeBitmap(
      String array,
      BitmapKind kind,
      OptionalLong chunkBytes,
      OptionalInt slots,
      @JsonInclude(JsonInclude.Include.NON_DEFAULT) boolean force)
      implements Previewable<ArrayDetail> {
    public ChangeBitmap {
      ArrayNameValidator.check(array);
      requireNonNull(kind, "no kind of bitmap given");
    }
  }

  /**
   * Changes the logical block size of the array.
   *
   * @param bytes 512, 1024, 2048 or 4096; 0 to use the sector size of the disks
   */
  @JsonTypeName("change-blocks")
  record ChangeLogicalBlocks(String array, int bytes) implements Previewable<ArrayDetail> {
    public ChangeLogicalBlocks {
      ArrayNameValidator.check(array);
    }
  }

  /**
   * Changes or confirms the sector size of an array. Nodes of earlier releases reject this request.
   *
   * @param bytes 512, 1024, 2048 or 4096
   */
  @JsonTypeName("change-sector-size")
  record ChangeSectorSize(String array, int bytes) implements Previewable<ArrayDetail> {
    public ChangeSectorSize {
      ArrayNameValidator.check(array);
    }
  }
}
