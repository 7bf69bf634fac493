package io.mirrorctl.attach;

import com.google.common.collect.Streams;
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
 * The places at which an array's file system or raw device is mounted on this host, and what a
 * kubelet's names for them mean. They are read from the mount table, which never waits for a
 * device.
 */
public record Publications(List<Path> paths) {
  private static final Pattern UID =
      Pattern.compile("\\p{XDigit}{8}(-\\p{XDigit}{4}){3}-\\p{XDigit}{12}");

  /** Returns the mounts of an attached array, even if its device has failed. */
  public static Publications of(AttachmentStateRecord attachment) throws IOException {
    return of(attachment, MountPoint.all());
  }

  /** Returns the mounts of an attached array in a mount table that has already been read. */
  public static Publications of(AttachmentStateRecord attachment, List<MountPoint> table)
      throws IOException {
    if (attachment.device().isEmpty()) {
      return new Publications(List.of());
    }
    Path device = attachment.device().get();
    String name = "/" + device.getFileName();
    Stream<MountPoint> raw =
        table.stream()
            .filter(mount -> mount.root().equals(name) && mount.type().endsWith("tmpfs"))
            .filter(mount -> !mount.path().equals(device));
    return new Publications(
        Stream.concat(BlockDeviceBackend.mounts(device, table).stream(), raw)
            .map(MountPoint::path)
            .toList());
  }

  /**
   * Omits the staging mount, which has several paths if the kubelet's directory is a bind mount.
   */
  public Publications withoutStaging(Path staging) {
    return new Publications(
        paths.stream()
            .filter(one -> !one.equals(staging) && !one.endsWith("globalmount"))
            .toList());
  }

  /** Returns a mount that a kubelet has requested. */
  public Optional<Path> ofKubelet() {
    return paths.stream().filter(path -> path.toString().contains("/kubernetes.io")).findFirst();
  }

  /** Returns the UIDs of the pods that have the array. The kubelet names their directories so. */
  public Set<String> pods() {
    return paths.stream().flatMap(path -> podOf(path).stream()).collect(Collectors.toSet());
  }

  private static Optional<String> podOf(Path path) {
    return Streams.findLast(
        Streams.stream(path).map(Path::toString).filter(UID.asMatchPredicate()));
  }
}
