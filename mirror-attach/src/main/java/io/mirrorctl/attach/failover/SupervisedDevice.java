package io.mirrorctl.attach.failover;

import io.mirrorctl.attach.AttachmentOwner;
import io.mirrorctl.attach.AttachmentService;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.AttachmentStatus;
import io.mirrorctl.attach.BlockDeviceAttachment;
import io.mirrorctl.attach.BlockDeviceBackendSelector;
import io.mirrorctl.attach.DeviceRelease;
import io.mirrorctl.attach.DeviceStack;
import io.mirrorctl.attach.FileSystemProbe;
import io.mirrorctl.attach.failover.FailoverConfig.Nodes;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.node.daemon.FileSystemUsage;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.function.Supplier;

/** An array's device as the host's {@link AttachmentService} provides it. */
final class SupervisedDevice implements HeldDevice {
  private static final System.Logger LOG = System.getLogger(SupervisedDevice.class.getName());

  private final FailoverConfig config;
  private final Supplier<Nodes> nodes;
  private final AttachmentService attachments;
  private final DeviceRelease release;
  private final Env env;

  SupervisedDevice(
      FailoverConfig config, Supplier<Nodes> nodes, AttachmentService attachments, Env env) {
    this.config = config;
    this.nodes = nodes;
    this.attachments = attachments;
    this.release = new DeviceRelease(config.array(), this::note, env);
    this.env = env;
  }

  private void note(String text) {
    LOG.log(Level.WARNING, "{0}: {1}", config.array(), text);
  }

  private Optional<BlockDeviceAttachment> find() {
    return attachments
        .find(config.array())
        .filter(attachment -> attachment.owner() == AttachmentOwner.FAILOVER);
  }

  @Override
  public Optional<AttachmentStatus> status() {
    return find().map(attachment -> attachment.record().status());
  }

  /** The record is read instead of asking the service, which would wait for its recovery. */
  @Override
  public boolean isAttachedWithoutFailover() throws IOException {
    return AttachmentStateRecord.find(config.array())
        .filter(record -> record.status().state() != AttachmentStatus.State.DEAD)
        .filter(record ->
            record.service().filter(entry -> entry.owner() == AttachmentOwner.FAILOVER).isEmpty())
        .isPresent();
  }

  @Override
  public void attach(Client client) throws IOException {
    Optional<BlockDeviceAttachment> existing = find();
    if (existing.isPresent()) {
      if (existing.get().clientId().equals(client.id())) {
        return;
      }
      abort();
    }
    Nodes current = nodes.get();
    var _ =
        attachments.attach(
            new BlockDeviceAttachment.Request(
                config.array(),
                current.uris(),
                current.tls(),
                BlockDeviceBackendSelector.select(config.via(), this::note),
                Optional.empty(),
                "",
                false,
                Optional.of(client.id()),
                AttachmentOwner.FAILOVER,
                Optional.empty()),
            this::note);
  }

  @Override
  public boolean isMountedAt(Path directory) throws IOException {
    Optional<BlockDeviceAttachment> attachment = find();
    return attachment.isPresent() && attachment.get().record().mounts().contains(directory);
  }

  @Override
  public boolean isBusy() throws IOException {
    return status().filter(now -> now.state().isServing()).isEmpty() || release.hasRequests();
  }

  @Override
  public void prepare() {
    attachments.prepareWorker();
  }

  @Override
  public List<FileSystemUsage> fileSystems() {
    return find()
        .map(attachment -> FileSystemProbe.fresh(attachment.record(), env))
        .orElse(List.of());
  }

  @Override
  public void thaw() throws IOException {
    if (find().isPresent()) {
      release.thaw();
    }
  }

  @Override
  public void unmount() throws IOException {
    if (find().isPresent()) {
      release.unmount();
    }
  }

  @Override
  public void killUsers() throws IOException {
    if (find().isPresent()) {
      release.killUsers();
    }
  }

  @Override
  public void killWriters() throws IOException {
    if (find().isPresent()) {
      release.killWriters();
    }
  }

  @Override
  public void sync() throws IOException {
    if (find().isPresent()) {
      release.sync();
    }
  }

  @Override
  public void detach() throws IOException {
    Optional<BlockDeviceAttachment> attachment = find();
    if (attachment.isPresent()) {
      attachment.get().announceDetach();
      attachment.get().close();
    }
  }

  @Override
  public void abort() throws IOException {
    if (!isAttachedWithoutFailover()) {
      FailoverDirectory files = FailoverDirectory.of(config.array());
      try {
        rememberStack(files);
      } finally {
        attachments.abort(config.array());
      }
      DeviceStack.decode(files.read(FailoverDirectory.File.STACK).orElse("")).discard(this::note);
      files.delete(FailoverDirectory.File.STACK);
    }
  }

  /** Fails the device's requests and discards its replay log, but leaves the device in place. */
  void fail() throws IOException {
    Optional<BlockDeviceAttachment> attachment = find();
    if (attachment.isPresent()) {
      attachment.get().abort();
    }
  }

  /** An abort that is repeated after an interruption no longer finds the device. */
  private synchronized void rememberStack(FailoverDirectory files) throws IOException {
    DeviceStack stack = release.stack();
    if (!stack.layers().isEmpty()) {
      files.write(FailoverDirectory.File.STACK, stack.encode());
    }
  }
}
