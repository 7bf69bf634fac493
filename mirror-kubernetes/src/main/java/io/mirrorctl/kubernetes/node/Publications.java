package io.mirrorctl.kubernetes.node;

import com.google.common.collect.Streams;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.BlockDeviceBackend;
import io.mirrorctl.core.block.MountPoint;
import java.io.IOException;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/**
 * The places at which a volume's file system or raw device is mounted on this host. They are read
 * from the mount table, which never waits for the device.
 */
public record Publications(List<Path> paths) {
  private static final Pattern UID =
      Pattern.compile("\\p{XDigit}{8}(-\\p{XDigit}{4}){3}-\\p{XDigit}{12}");

  /** Returns the mounts of an attached volume, even if its device has failed. */
  public static Publications of(AttachmentStateRecord attachment) throws IOException {
    if (attachment.device().isEmpty()) {
      return new Publications(List.of());
    }
    Path device = attachment.device().get();
    Stream<MountPoint> raw =
        MountPoint.all().stream()
            .filter(mount -> mount.type().endsWith("tmpfs") && !mount.path().equals(device))
            .filter(mount -> mount.root().equals("/" + device.getFileName()));
    return new Publications(
        Stream.concat(BlockDeviceBackend.mounts(device).stream(), raw)
            .map(MountPoint::path)
            .toList());
  }

  Publications without(Path path) {
    return new Publications(paths.stream().filter(other -> !other.equals(path)).toList());
  }

  /** Returns the UIDs of the pods that have the volume. The kubelet names their directories so. */
  public Set<String> pods() {
    return paths.stream().flatMap(path -> podOf(path).stream()).collect(Collectors.toSet());
  }

  private static Optional<String> podOf(Path path) {
    return Streams.findLast(
        Streams.stream(path).map(Path::toString).filter(UID.asMatchPredicate()));
  }
}
