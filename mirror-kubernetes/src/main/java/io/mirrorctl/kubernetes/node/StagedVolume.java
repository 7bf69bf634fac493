package io.mirrorctl.kubernetes.node;

import static io.mirrorctl.kubernetes.csi.CsiCalls.refusal;

import com.google.common.collect.Sets;
import io.grpc.Status;
import io.grpc.StatusRuntimeException;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.BlockDeviceBackend;
import io.mirrorctl.attach.FileSystemResizer;
import io.mirrorctl.attach.Publications;
import io.mirrorctl.cli.attach.AttachNodeList;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.format.MdUuid;
import io.mirrorctl.kubernetes.controller.NodeRequests;
import io.mirrorctl.kubernetes.csi.Driver;
import io.mirrorctl.kubernetes.csi.VolumeAccess;
import io.mirrorctl.kubernetes.csi.VolumeId;
import io.mirrorctl.kubernetes.proto.VolumeCapability.AccessMode.Mode;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.daemon.VolumeProvisioning;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.Set;

/**
 * The steps between a volume and the pods of this host. Each step finds its starting point in the
 * records of the attach service and in the mount table, so it can be repeated after a crash.
 *
 * <p>Threading: one thread at a time for each volume.
 */
final class StagedVolume {
  private final VolumeId id;
  private final Driver driver;
  private final PodLookup pods;
  private final VolumeAttacher attacher;

  StagedVolume(VolumeId id, Driver driver, PodLookup pods) {
    this.id = id;
    this.driver = driver;
    this.pods = pods;
    this.attacher = new VolumeAttacher(id, driver, pods);
  }

  /** Attaches the volume and mounts its file system, skipping what is in place and works. */
  AttachmentStateRecord stage(VolumeAccess access, Path staging)
      throws IOException, InterruptedException {
    Optional<AttachmentStateRecord> usable = attacher.findUsable();
    if (usable.isPresent()) {
      if (usable.get().shared() != access.isShared()) {
        throw refusal(
            Status.ALREADY_EXISTS,
            "%s is staged on %s with another access mode; stop its pods first",
            id.name(),
            driver.host());
      }
      if (access.fileSystem().isEmpty()
          || Publications.of(usable.get()).paths().contains(staging)) {
        return usable.get();
      }
    }
    requireVolume();
    AttachNodeList nodes = AttachNodeList.query(driver.node(), id.name());
    if (usable.isEmpty()) {
      unstage(staging);
    }
    AttachmentStateRecord attachment =
        usable.isPresent() ? usable.get() : attacher.attach(nodes, access.isShared());
    if (access.fileSystem().isPresent()) {
      mount(attachment, nodes, access, staging);
    }
    return attachment;
  }

  private void mount(
      AttachmentStateRecord attachment, AttachNodeList nodes, VolumeAccess access, Path staging)
      throws IOException, InterruptedException {
    try {
      VolumeMounter.stage(attachment, nodes, access, staging);
    } finally {
      if (Publications.of(attachment).paths().isEmpty()) {
        attacher.detach(false); // The kubelet does not unstage after a refusal.
      }
    }
    if (!access.isReadOnly()) {
      try {
        // The volume may have been restored from a smaller snapshot.
        resizeFileSystem(BlockDeviceBackend.sizeBytes(attachment.device().orElseThrow()));
      } catch (IOException e) {
        attacher.note(String.valueOf(e.getMessage()));
      }
    }
  }

  /** Detaches the volume, also after its device has failed or the host has rebooted. */
  void unstage(Path staging) throws IOException, InterruptedException {
    Optional<AttachmentStateRecord> attachment = attacher.find();
    if (attachment.isPresent()) {
      Optional<Path> user =
          Publications.of(attachment.get()).withoutStaging(staging).paths().stream().findFirst();
      if (user.isPresent()) {
        throw refusal(
            Status.FAILED_PRECONDITION,
            "%s%s is still mounted at %s on %s; delete that pod",
            VolumeAttacher.hasFailed(attachment.get()) ? "the failed device of " : "",
            id.name(),
            user.get(),
            driver.host());
      }
    }
    boolean discard =
        attachment.filter(one -> !one.status().state().isServing()).isPresent() && isDeleted();
    try {
      attacher.detach(discard);
    } catch (CommandException e) {
      if (!Files.isDirectory(staging) || MountPoint.exists(staging)) {
        throw e;
      }
      // A pod with a hostPath can have a private copy of the mount, which ends with the directory.
      Files.delete(staging);
      var _ = Files.createDirectory(staging);
      attacher.detach(discard);
    }
  }

  /**
   * Gives a pod the volume. It is staged first, because a kubelet skips that step if it believes
   * that the volume is still staged.
   *
   * @param pod the pod's UID; empty if the caller is not a kubelet
   */
  void publish(
      VolumeAccess access, Path staging, Path target, boolean readOnly, Optional<String> pod)
      throws IOException, InterruptedException {
    AttachmentStateRecord attachment = stage(access, staging);
    Publications others = Publications.of(attachment).withoutStaging(staging);
    if (others.paths().contains(target)) {
      if (VolumeMounter.isReadOnly(target) == readOnly) {
        return;
      }
      throw refusal(
          Status.ALREADY_EXISTS,
          "%s is already mounted %s at %s; unpublish it first",
          id.name(),
          readOnly ? "writable" : "read-only",
          target);
    }
    if (access.mode() == Mode.SINGLE_NODE_SINGLE_WRITER && !others.paths().isEmpty()) {
      throw refusal(
          Status.FAILED_PRECONDITION,
          "%s allows one pod, and is mounted at %s; stop that pod first",
          id.name(),
          others.paths().getFirst());
    }
    if (pod.isPresent()) {
      requireNoEvictedPod(Sets.difference(others.pods(), Set.of(pod.get())));
    }
    boolean isRaw = access.fileSystem().isEmpty();
    VolumeMounter.publish(
        isRaw ? attachment.device().orElseThrow() : staging, target, isRaw, readOnly);
    if (!Publications.of(attachment).paths().contains(target)) {
      VolumeMounter.unmount(target);
      throw refusal(Status.UNAVAILABLE, "%s has been unmounted meanwhile; try again", id.name());
    }
  }

  /** No lease separates two pods on one host, and an evicted one runs until the kubelet notices. */
  private void requireNoEvictedPod(Set<String> users) throws IOException {
    if (!users.isEmpty() && !pods.localPods().containsAll(users)) {
      throw refusal(
          Status.UNAVAILABLE,
          "a deleted pod still has %s on %s; this pod starts when the kubelet has stopped that one",
          id.name(),
          driver.host());
    }
  }

  /** Returns the attachment if the volume is mounted at a path, or throws {@code NOT_FOUND}. */
  AttachmentStateRecord at(Path path) throws IOException {
    Optional<AttachmentStateRecord> found = attacher.find();
    if (found.isEmpty() || !Publications.of(found.get()).paths().contains(path)) {
      throw refusal(
          Status.NOT_FOUND, "%s is not mounted at %s; publish the volume first", id.name(), path);
    }
    return found.get();
  }

  /** Waits until the device has the given size, and makes its file system fill it. */
  void resizeFileSystem(long bytes) throws IOException, InterruptedException {
    FileSystemResizer.prepare(id.name(), MdUuid.format(id.uuid()))
        .orElseThrow(() -> new IOException(id.name() + ": its device has failed; delete its pod"))
        .resize(bytes, attacher::note, driver.env());
  }

  private void requireVolume() throws InterruptedException {
    var _ = new NodeRequests(driver.node()).send(new VolumeProvisioning.Find(id.name(), id.uuid()));
  }

  private boolean isDeleted() throws InterruptedException {
    try {
      requireVolume();
      return false;
    } catch (StatusRuntimeException e) {
      return e.getStatus().getCode() == Status.Code.NOT_FOUND;
    }
  }
}
