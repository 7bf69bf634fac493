package io.mirrorctl.attach;

import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * Ends an attachment from outside its supervisor, and removes whatever the supervisor leaves
 * behind. A supervisor with one array is sent a signal, and the attach service is sent a request.
 *
 * <p>A supervisor deletes an attachment's files only after the final flush. If the files remain,
 * the last writes may therefore have been lost.
 */
public final class AttachmentDetacher {
  private static final Duration EXIT_TIMEOUT = Duration.ofSeconds(5);

  private final AttachmentStateRecord attachment;
  private final String name;
  private final Consumer<String> notes;
  private final Env env;

  /**
   * Creates a detacher.
   *
   * @param notes receives the reason for a long wait, and reports of thawed file systems
   */
  public AttachmentDetacher(AttachmentStateRecord attachment, Consumer<String> notes, Env env) {
    this.attachment = attachment;
    this.name = attachment.name();
    this.notes = notes;
    this.env = env;
  }

  /** Implements {@link AttachmentStateRecord#detach}. */
  void detach(boolean force) throws IOException, InterruptedException {
    if (!attachment.isSnapshot()) {
      removeDevice(force);
      return;
    }
    Optional<WorkerConfig> config = attachment.config();
    // A snapshot has no data to lose, so nothing is gained by waiting for its node or its worker.
    removeDevice(force || (attachment.isAlive() && !attachment.state().isServing()));
    if (config.isPresent()) {
      SnapshotRelease.closeExport(config.get().nodes().getFirst(), env);
    }
    SnapshotRelease.removeDirectory(name);
  }

  private void removeDevice(boolean force) throws IOException, InterruptedException {
    boolean served = attachment.isServed();
    if (!served) {
      AttachmentStateRecord.tryLock(name).orElseThrow(this::ownedByUnknownProcess).close();
    }
    // The unit stays active without a process, so it has to be stopped explicitly.
    boolean hasUnit = AttachmentUnits.isUnitActive(name);
    if (!force) {
      unmountIfUnused(served);
    }
    try {
      if (force) {
        abort();
      } else {
        stop(() -> {});
      }
    } finally {
      if (hasUnit && !AttachmentStateRecord.exists(name)) {
        AttachmentUnits.stopUnitOf(name);
      }
    }
  }

  private void unmountIfUnused(boolean served) throws IOException, InterruptedException {
    if (served && !attachment.isSnapshot()) {
      AttachmentStateRecord.awaitNode(
          name,
          () ->
              AttachmentStateRecord.find(name)
                  .filter(now -> !now.reported().isServing() || isRestarting(now))
                  .map(AttachmentStateRecord::status),
          env);
    }
    if (attachment.device().isPresent()) {
      new DeviceUnmounter(name, attachment.device().get(), notes).checkUnused(env);
    }
    attachment.unmount(notes, env);
  }

  private static boolean isRestarting(AttachmentStateRecord record) {
    return record.state() == AttachmentStatus.State.RESTARTING;
  }

  /**
   * Makes the supervisor unmount and detach the array, and waits for as long as that takes.
   *
   * @param onProgress runs about once per second while the attach service expects to finish
   * @throws CommandException if not all data was written
   */
  public void stop(Runnable onProgress) throws IOException, InterruptedException {
    boolean served = attachment.isServed();
    Optional<ProcessHandle> supervisor = attachment.supervisorProcess();
    if (attachment.service().isPresent()) {
      new AttachmentServiceClient(env).detach(attachment, notes, onProgress);
    } else if (supervisor.isPresent()) {
      supervisor.get().destroy();
      awaitExit(supervisor.get());
    }
    if (removeLeftoverIfUnlocked(false) && served && !attachment.isSnapshot()) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s: the array is detached, but its last writes may have been lost; check the file system, and see %s"
              .formatted(
                  name,
                  attachment.service().isPresent()
                      ? "journalctl -u " + AttachmentService.UNIT
                      : AttachmentStateRecord.directory(name).resolve("log")));
    }
  }

  /** Fails the device's requests and removes the device. No other attachment is affected. */
  public void abort() throws IOException, InterruptedException {
    Optional<ProcessHandle> supervisor = attachment.supervisorProcess();
    if (attachment.service().isPresent()) {
      // Without this file, a supervisor that restarts drops the device instead of serving it.
      Files.deleteIfExists(
          AttachmentStateRecord.directory(name).resolve(AttachmentStateRecord.CONFIG_FILE));
      if (!new AttachmentServiceClient(env).abort(attachment)) {
        removeLeftover(true); // A supervisor that hangs still holds the lock.
        return;
      }
    } else if (supervisor.isPresent()) {
      WorkerProcess.kill(supervisor.get());
      if (!Await.completesWithin(supervisor.get().onExit(), EXIT_TIMEOUT)) {
        attachment.abort(env);
      }
      awaitExit(supervisor.get());
    }
    boolean _ = removeLeftoverIfUnlocked(true);
  }

  /** Waits for a supervisor to exit. It keeps running as long as the device is in use. */
  private void awaitExit(ProcessHandle process) throws IOException, InterruptedException {
    String lastReported = "";
    while (!Await.completesWithin(process.onExit(), EXIT_TIMEOUT)) {
      Optional<Path> used = AttachmentStateRecord.find(name).flatMap(AttachmentStateRecord::device);
      String obstacle =
          used.isPresent() ? OpenFileProcessFinder.busyReason(used.get()).orElse("") : "";
      if (!obstacle.isEmpty() && !obstacle.equals(lastReported)) {
        notes.accept("waiting, because " + obstacle);
        lastReported = obstacle;
      }
    }
  }

  /** Removes an attachment that its supervisor has abandoned, and returns whether there was one. */
  boolean removeLeftoverIfUnlocked(boolean force) throws IOException {
    Optional<LockFile> lock = AttachmentStateRecord.tryLock(name);
    if (lock.isEmpty()) {
      return false; // The array is being attached again.
    }
    try (var _ = lock.get()) {
      Optional<AttachmentStateRecord> found = AttachmentStateRecord.find(name);
      // The lock of a later attachment is also free while the attach service restarts.
      boolean leftover = found.filter(now -> isSameAttachment(now) || !now.isServed()).isPresent();
      if (leftover) {
        removeLeftover(force);
      }
      return leftover;
    }
  }

  private boolean isSameAttachment(AttachmentStateRecord other) {
    return other.process().equals(attachment.process())
        && other
            .service()
            .map(AttachmentStateRecord.ServiceEntry::client)
            .equals(attachment.service().map(AttachmentStateRecord.ServiceEntry::client));
  }

  private void removeLeftover(boolean force) throws IOException {
    AttachmentStateRecord leftover =
        AttachmentStateRecord.find(name)
            .filter(found -> !isSameAttachment(found))
            .orElse(attachment.withoutLostDevice());
    if (force) {
      leftover.abort(env);
    }
    Optional<Path> disk = leftover.withoutLostDevice().device();
    if (disk.isPresent()) {
      new DeviceUnmounter(name, disk.get(), notes).unmountLazily();
    }
    leftover.disconnect(force, env);
    leftover.deleteFiles();
  }

  private CommandException ownedByUnknownProcess() {
    return new CommandException(
        ExitCode.FAILED,
        name
            + ": the array is being attached again, or its process runs in another container;"
            + " try again, or detach the array in that container");
  }
}
