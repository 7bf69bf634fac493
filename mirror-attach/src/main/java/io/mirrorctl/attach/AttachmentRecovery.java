package io.mirrorctl.attach;

import io.mirrorctl.attach.worker.DeviceDescriptors;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.block.LockFile;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Executor;

/**
 * Takes over the attachments of the previous supervisor of the {@link AttachmentService}. Recovery
 * waits for no device, worker or node.
 *
 * <p>A supervisor writes an attachment's configuration first, then stores its descriptors, and
 * writes its record last. It can be killed at any point:
 *
 * <ul>
 *   <li>Descriptors without a record are closed. The device was never reported as ready, or has
 *       been detached.
 *   <li>A record without descriptors or configuration is marked as dead.
 *   <li>If a record has no device, a detach was interrupted, and its final flush is repeated.
 * </ul>
 */
final class AttachmentRecovery {
  private static final System.Logger LOG = System.getLogger(AttachmentRecovery.class.getName());

  private static final int LOCK_ATTEMPTS = 20;
  private static final Duration LOCK_INTERVAL = Duration.ofMillis(100);

  private final AttachmentHost host;
  private final Executor background;
  private final Map<UUID, Map<String, NativeFileDescriptor>> unclaimed;

  private AttachmentRecovery(AttachmentHost host, Executor background) {
    this.background = background;
    this.host = host;
    unclaimed = host.store().inherit(System.getenv());
  }

  /** Recovers all attachments. A failure affects only the attachment that it concerns. */
  static void run(AttachmentHost host, Executor background) throws IOException {
    var recovery = new AttachmentRecovery(host, background);
    for (String name : AttachmentStateRecord.names()) {
      try {
        recovery.recover(name);
      } catch (IOException | RuntimeException e) {
        LOG.log(Level.ERROR, name + ": cannot take over the attachment", e);
      }
    }
    recovery.unclaimed.forEach((client, descriptors) -> {
      host.store().remove(client);
      descriptors.values().forEach(NativeFileDescriptor::close);
    });
  }

  private void recover(String name) throws IOException {
    if (AttachmentStateRecord.find(name).flatMap(AttachmentStateRecord::service).isEmpty()) {
      return;
    }
    Optional<LockFile> lock = lock(name);
    if (lock.isEmpty()) {
      return; // A command is removing the attachment.
    }
    boolean recovered = false;
    try {
      Optional<AttachmentStateRecord> recorded =
          AttachmentStateRecord.find(name).filter(found -> found.service().isPresent());
      recovered = recorded.isPresent() && recover(recorded.get(), lock.get());
    } finally {
      if (!recovered) {
        lock.get().close();
      }
    }
  }

  /** Locks an attachment. Commands also hold the lock briefly to find out whether it is free. */
  private Optional<LockFile> lock(String name) throws IOException {
    Optional<LockFile> lock = AttachmentStateRecord.tryLock(name);
    for (int i = 0; lock.isEmpty() && i < LOCK_ATTEMPTS; i++) {
      try {
        host.env().sleep(LOCK_INTERVAL);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        break;
      }
      lock = AttachmentStateRecord.tryLock(name);
    }
    return lock;
  }

  private boolean recover(AttachmentStateRecord recorded, LockFile lock) throws IOException {
    String name = recorded.name();
    AttachmentStateRecord.ServiceEntry entry = recorded.service().orElseThrow();
    WorkerConfig config;
    DeviceDescriptors descriptors;
    try {
      Map<String, NativeFileDescriptor> stored = unclaimed.get(entry.client());
      if (stored == null) {
        throw new IOException("systemd has not kept its descriptors");
      }
      config =
          WorkerConfig.decode(
              Files.readString(
                  AttachmentStateRecord.directory(name)
                      .resolve(AttachmentStateRecord.CONFIG_FILE)));
      descriptors = DeviceDescriptors.of(stored);
    } catch (IOException | RuntimeException e) {
      LOG.log(
          Level.ERROR,
          "{0}: the device has failed, and unsynced data is lost ({1}); run mirrorctl detach {0} --force, and attach the array again",
          name,
          e.getMessage());
      recorded.withoutService().save();
      background.execute(() -> AttachmentService.reattach(name, entry.owner()));
      return false;
    }
    unclaimed.remove(entry.client());
    List<String> addresses = config.nodes().stream().map(uri -> uri.address().toString()).toList();
    int node = Math.max(0, addresses.indexOf(recorded.node()));
    var attachment = new BlockDeviceAttachment(name, config, node, entry.owner(), lock, host);
    attachment.resume(recorded, descriptors);
    if (recorded.device().isEmpty()) {
      background.execute(() -> AttachmentService.detachAndStopUnit(attachment));
    }
    return true;
  }
}
