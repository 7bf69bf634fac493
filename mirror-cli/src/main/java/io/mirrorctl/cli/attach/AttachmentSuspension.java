package io.mirrorctl.cli.attach;

import com.google.common.io.Closer;
import io.mirrorctl.attach.AttachmentOwner;
import io.mirrorctl.attach.AttachmentStateRecord;
import io.mirrorctl.attach.SavedMount;
import io.mirrorctl.attach.SuspendedAttachment;
import io.mirrorctl.attach.SuspendedAttachment.Device;
import io.mirrorctl.attach.SuspendedAttachment.Failover;
import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.ArrayHolder;
import io.mirrorctl.node.daemon.NodeRequest;
import io.mirrorctl.node.daemon.VolumeRollback;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.Closeable;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * Takes a volume out of use on this host for a rollback, and puts it back. The device is removed,
 * because its page cache and its request log would otherwise bring newer data back. No unit or
 * configuration file changes.
 */
public final class AttachmentSuspension implements Closeable {
  private final String array;
  private final NodeClient node;
  private final Consumer<String> notes;
  private final Env env;
  private final HostSystem host = HostSystem.local();
  private final DeviceSuspension devices;
  private final Closer resources = Closer.create();
  private Optional<FailoverSuspension> failover = Optional.empty();
  private Optional<SuspendedAttachment> state = Optional.empty();

  /** Creates a suspension, on which {@link #inspect} or {@link #load} must be called once. */
  public AttachmentSuspension(String array, NodeClient node, Consumer<String> notes, Env env) {
    this.array = array;
    this.node = node;
    this.notes = notes;
    this.env = env;
    devices = new DeviceSuspension(host, array, notes, env);
  }

  /** Takes over what an earlier command has left suspended, and returns whether there is any. */
  public boolean load() throws IOException, InterruptedException {
    if (SuspendedAttachment.find(array).isPresent()) {
      lockAndLoad(uuid());
    }
    return state.isPresent();
  }

  private String uuid() throws IOException, InterruptedException {
    return node.call(new NodeRequest.Detail(array)).uuid();
  }

  private void lockAndLoad(String uuid) throws IOException {
    AttachmentStateRecord.requireRoot();
    resources.register(SuspendedAttachment.lock(array));
    state = SuspendedAttachment.find(array);
    if (state.isPresent() && !state.get().uuid().equals(uuid)) {
      state.get().delete(); // Its volume has been deleted.
      state = Optional.empty();
    }
  }

  /** Determines what must be suspended, without stopping anything. */
  public void inspect() throws IOException, InterruptedException {
    boolean hasFailover =
        new FailoverUnits(host, array).exists()
            || node.call(new NodeRequest.Holders())
                .getOrDefault(array, ArrayHolder.NONE)
                .failover()
                .isPresent();
    if (!hasFailover
        && AttachmentStateRecord.find(array).isEmpty()
        && SuspendedAttachment.find(array).isEmpty()) {
      return;
    }
    String uuid = uuid();
    lockAndLoad(uuid);
    if (state.isPresent()) {
      notes.accept(
          "an earlier rollback has not restored everything that it stopped; if it had changed any data, the state before it is in the snapshot that it took; see mirrorctl snapshot --list "
              + array);
    }
    Optional<Failover> role =
        hasFailover
            ? failover().inspect(state.flatMap(SuspendedAttachment::failover))
            : Optional.empty();
    Optional<Device> device = state.flatMap(SuspendedAttachment::device);
    Optional<AttachmentStateRecord> attached =
        AttachmentStateRecord.find(array)
            .filter(one -> !one.isOtherArrayThan(uuid))
            .filter(one ->
                one.service().filter(entry -> entry.owner() == AttachmentOwner.FAILOVER).isEmpty());
    if (attached.isPresent()) {
      device = Optional.of(devices.inspect(attached.get(), device));
    }
    state = Optional.of(SuspendedAttachment.of(array, uuid, device, role, env));
  }

  private FailoverSuspension failover() throws IOException, InterruptedException {
    if (failover.isEmpty()) {
      var cluster = FailoverCluster.open(array, node, env);
      resources.register(cluster::close);
      failover = Optional.of(new FailoverSuspension(host, array, cluster, notes, env));
    }
    return failover.orElseThrow();
  }

  /**
   * What a suspension interrupts.
   *
   * @param detaches whether this host has the volume attached
   * @param failover whether takeovers are paused meanwhile
   */
  public record Effects(
      boolean detaches, boolean failover, List<String> mounts, List<String> services) {}

  public Effects effects() throws IOException {
    Optional<Failover> role = state.flatMap(SuspendedAttachment::failover);
    Optional<Device> device = state.flatMap(SuspendedAttachment::device);
    if (device.isPresent()) {
      return new Effects(
          true,
          role.isPresent(),
          device.get().mounts().stream().map(SavedMount::directory).toList(),
          device.get().services());
    }
    Optional<FailoverConfig> held =
        role.filter(Failover::held).isPresent()
            ? new FailoverUnits(host, array).config()
            : Optional.empty();
    return held.map(config ->
            new Effects(
                true, true, config.settings().directory().stream().toList(), config.units()))
        .orElseGet(() -> new Effects(false, role.isPresent(), List.of(), List.of()));
  }

  /** Stops the services and detaches the volume. Call {@link #restore} even if this fails. */
  public void suspend() throws IOException, InterruptedException {
    if (state.isEmpty()) {
      return;
    }
    SuspendedAttachment saved = state.get();
    saved.save();
    if (saved.failover().isPresent()) {
      failover().suspend(saved.failover().get());
    }
    if (saved.device().isPresent()) {
      devices.suspend(saved.device().get());
    }
  }

  /**
   * Restores as much as possible of what has been suspended. After a failure, another command can
   * try again.
   *
   * @param skipFailed whether to give up the mounts and services that fail, with only a note
   */
  public void restore(boolean skipFailed) throws IOException, InterruptedException {
    if (state.isEmpty()) {
      return;
    }
    SuspendedAttachment saved = state.get();
    List<String> failures = List.of();
    try {
      if (isDemoted()) {
        notes.accept("it stays out of use until you run mirrorctl promote " + array);
        return;
      }
      if (saved.device().isPresent()) {
        failures = devices.restore(saved.device().get());
        failures.forEach(notes);
      }
      if (saved.failover().isPresent()) {
        failover().restore(saved.failover().get());
      }
    } catch (FailoverSuspension.ServiceFailure e) {
      saved.delete();
      throw new CommandException(
          ExitCode.FAILED,
          "%s is attached again, but %s; see mirrorctl status".formatted(array, e.getMessage()),
          e);
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%1$s is not in use again: %2$s. Correct the cause, and run mirrorctl rollback %1$s --reattach"
              .formatted(array, CommandFailure.of(e).text()),
          e);
    }
    if (!failures.isEmpty() && !skipFailed) {
      // The record stays, so that undoing the rollback also restores the rest.
      throw new CommandException(
          ExitCode.FAILED,
          "%1$s is attached again, but some mounts or services are missing. Correct the cause or mount them yourself, and run mirrorctl rollback %1$s --reattach; to do without them, run mirrorctl rollback %1$s --reattach --skip-failed"
              .formatted(array));
    }
    saved.delete();
  }

  private boolean isDemoted() throws InterruptedException {
    try {
      return node.call(new VolumeRollback.State(array)).demoted();
    } catch (IOException _) {
      return false; // The attachment can use another node, and reports its own failure.
    }
  }

  @Override
  public void close() throws IOException {
    resources.close();
  }
}
