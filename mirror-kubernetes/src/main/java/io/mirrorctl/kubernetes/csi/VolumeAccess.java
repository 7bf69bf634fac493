package io.mirrorctl.kubernetes.csi;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;

import io.grpc.Status;
import io.mirrorctl.kubernetes.proto.VolumeCapability;
import io.mirrorctl.kubernetes.proto.VolumeCapability.AccessMode.Mode;
import java.util.List;
import java.util.Optional;

/**
 * A supported way of using a volume.
 *
 * @param fileSystem {@code ext4} or {@code xfs}; empty for a raw device
 */
public record VolumeAccess(Optional<String> fileSystem, List<String> mountFlags, Mode mode) {
  /**
   * Checks a capability. A missing one is passed as its default instance.
   *
   * @throws io.grpc.StatusRuntimeException {@code INVALID_ARGUMENT} if it is not supported
   */
  public static VolumeAccess of(VolumeCapability capability) {
    Mode mode = capability.getAccessMode().getMode();
    if (mode == Mode.UNKNOWN
        || mode == Mode.UNRECOGNIZED
        || !(capability.hasBlock() || capability.hasMount())) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the volume capability is incomplete; specify an access mode, and either block or mount");
    }
    if (capability.hasBlock()) {
      return new VolumeAccess(Optional.empty(), List.of(), mode);
    }
    String named = capability.getMount().getFsType();
    String type = named.isEmpty() ? "ext4" : named;
    if (!type.equals("ext4") && !type.equals("xfs")) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the file system \"%s\" is not supported; use ext4 or xfs, or volumeMode: Block",
          type);
    }
    var access =
        new VolumeAccess(
            Optional.of(type), List.copyOf(capability.getMount().getMountFlagsList()), mode);
    if (access.isShared()) {
      throw refusal(
          Status.INVALID_ARGUMENT,
          "the access mode %s is not supported for a file system, because %s is corrupted if two hosts mount it; use ReadWriteOnce, or volumeMode: Block",
          mode,
          type);
    }
    return access;
  }

  /** Returns whether several hosts may use the volume concurrently. */
  public boolean isShared() {
    return mode == Mode.MULTI_NODE_READER_ONLY
        || mode == Mode.MULTI_NODE_SINGLE_WRITER
        || mode == Mode.MULTI_NODE_MULTI_WRITER;
  }

  public boolean isReadOnly() {
    return mode == Mode.SINGLE_NODE_READER_ONLY || mode == Mode.MULTI_NODE_READER_ONLY;
  }
}
