package io.mirrorctl.attach.failover;

import io.mirrorctl.attach.AttachmentServiceClient;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.failover.FailoverDirectory.File;
import io.mirrorctl.attach.failover.FailoverDirectory.Request;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverLease.Checkpoint;
import io.mirrorctl.nbd.failover.FailoverLease.Phase;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.UUID;

/**
 * The CSI driver's view of the lease that this host's supervisor holds for pods. All its state is
 * in a {@link FailoverDirectory}, so it outlives both processes, but not a reboot.
 *
 * <p>Threading: one thread at a time for each volume.
 */
public final class PodLease {
  /** The directory that exists while the driver runs. The supervisor then stays running too. */
  static final Path DRIVER_DIRECTORY = Path.of(AttachmentStateRecord.RUNTIME_DIRECTORY + "-csi");

  private static final Duration POLL_INTERVAL = Duration.ofMillis(50);

  /** How the lease is given up. */
  public enum Release {
    /** The volume is flushed and detached, unless it is in use. */
    CLEAN(Request.LEAVE),
    /** The host shuts down. A device in use is written back and failed, and the pods move. */
    SHUTDOWN(Request.KILL_AND_LEAVE),
    /** The device fails at once, and its unsynced data is lost. */
    ABORT(Request.ABORT_AND_LEAVE);

    private final Request request;

    Release(Request request) {
      this.request = request;
    }
  }

  private final String volume;
  private final FailoverDirectory files;

  public PodLease(String volume) {
    this.volume = volume;
    this.files = new FailoverDirectory(AttachmentStateRecord.PODS_DIRECTORY.resolve(volume));
  }

  /** Returns the leases that this host holds, waits for, or is giving up. */
  public static List<PodLease> all() throws IOException {
    return FailoverDirectory.allIn(AttachmentStateRecord.PODS_DIRECTORY).stream()
        .map(files -> new PodLease(files.array()))
        .filter(PodLease::isRequested)
        .toList();
  }

  public String volume() {
    return volume;
  }

  /** Returns whether this host holds the lease, waits for it, or is giving it up. */
  public boolean isRequested() {
    return files.exists(File.REQUEST);
  }

  /** Returns whether the lease has been requested for the volume with this UUID. */
  public boolean isRequestedFor(UUID uuid) throws IOException {
    Optional<String> config = files.read(File.CONFIG);
    return isRequested()
        && config.isPresent()
        && FailoverConfig.decode(volume, config.get()).uuid().equals(uuid);
  }

  /** Asks the supervisor to acquire the lease and attach the volume, unless it is busy with it. */
  public void request(UUID uuid, String host, FailoverConfig.Nodes nodes, Path socket)
      throws IOException {
    if (isRequested()) {
      return;
    }
    var config =
        new FailoverConfig(
            volume,
            uuid,
            Optional.empty(),
            List.of(),
            List.of(),
            Optional.empty(),
            Optional.empty(),
            nodes,
            Optional.of(socket),
            Optional.of(host),
            Optional.empty(),
            0);
    var _ = PrivateFiles.createDirectories(files.path());
    files.delete(File.REFUSAL);
    files.write(File.CONFIG, config.encode());
    files.write(File.REQUEST, Request.RUN.name());
    AttachmentServiceClient.startIfStopped();
  }

  /** Returns whether the volume is attached under this lease, which may have run out. */
  public boolean isAttached() throws IOException {
    return files.request().equals(Optional.of(Request.RUN))
        && files.exists(File.STARTED)
        && phase().isHolder()
        && phase() != Phase.STOPPING;
  }

  /** Returns whether this host has been the holder, and its last renewal has run out. */
  public boolean hasLapsed() throws IOException {
    return files
        .checkpoint()
        .filter(
            lease -> lease.phase().isHolder() && new BootClock().read() >= lease.deadlineNanos())
        .isPresent();
  }

  /** Returns the last reason why the supervisor could not attach or release the volume. */
  public Optional<String> obstacle() throws IOException {
    return files.read(File.REFUSAL);
  }

  private Phase phase() throws IOException {
    return files.checkpoint().map(Checkpoint::phase).orElse(Phase.LEFT);
  }

  /**
   * Gives up the lease, and waits until this host can no longer write.
   *
   * @return false if the time has run out, in which case the release continues
   * @throws CommandException if the device is in use, so that the host keeps the lease
   */
  public boolean release(Release mode, Duration limit, Env env)
      throws IOException, InterruptedException {
    Optional<Request> earlier = files.request();
    if (earlier.isEmpty()) {
      return true;
    }
    if (mode.request.compareTo(earlier.get()) > 0) {
      files.delete(File.REFUSAL);
      files.write(File.REQUEST, mode.request.name());
    }
    AttachmentServiceClient.startIfStopped();
    long deadline = env.millis() + limit.toMillis();
    while (isRequested()) {
      Optional<String> refusal = obstacle();
      if (refusal.isPresent() && files.request().equals(Optional.of(Request.RUN))) {
        throw new CommandException(ExitCode.PROTECTED, refusal.get());
      }
      if (env.millis() > deadline) {
        return false;
      }
      env.sleep(POLL_INTERVAL);
    }
    return true;
  }

  /** Removes the files of a lease that has ended. */
  public void forget() throws IOException {
    if (!isRequested() && phase() == Phase.LEFT && Files.isDirectory(files.path())) {
      for (File file : File.values()) {
        files.delete(file);
      }
      boolean _ = files.path().toFile().delete(); // A killed process can leave a staged file.
    }
  }
}
