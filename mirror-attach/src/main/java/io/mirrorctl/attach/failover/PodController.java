package io.mirrorctl.attach.failover;

import io.mirrorctl.attach.AttachmentStatus;
import io.mirrorctl.attach.failover.FailoverDirectory.File;
import io.mirrorctl.attach.failover.FailoverDirectory.Request;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.failover.FailoverLease.Checkpoint;
import io.mirrorctl.nbd.failover.FailoverLease.Phase;
import io.mirrorctl.nbd.failover.FailoverSettings;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Optional;

/**
 * Carries out the decisions of a lease that is held for Kubernetes pods. It only attaches the
 * volume; the CSI driver mounts it, and Kubernetes runs the pods.
 *
 * <p>A device that this host loses is failed, but <em>stays mounted</em> until the driver removes
 * it. Otherwise, the kubelet would restart the pod's containers with an empty directory.
 *
 * <p>Threading: as in {@link FailoverController}.
 */
final class PodController implements HostRole {
  private static final System.Logger LOG = System.getLogger(PodController.class.getName());
  private static final Duration ATTACH_INTERVAL = Duration.ofMillis(250);
  private static final Duration WATCH_INTERVAL = Duration.ofSeconds(2);

  private final String array;
  private final FailoverDirectory files;
  private final SupervisedDevice device;
  private final FailoverController.Reports lease;
  private final ActionSequence actions;
  private final Env env;
  private volatile boolean hasLeft;

  PodController(
      String array,
      FailoverDirectory files,
      SupervisedDevice device,
      FailoverController.Reports lease,
      Env env) {
    this.array = array;
    this.files = files;
    this.device = device;
    this.lease = lease;
    this.actions = new ActionSequence(array, env);
    this.env = env;
  }

  @Override
  public void save(Checkpoint checkpoint) {
    try {
      if (checkpoint.phase() == Phase.LEFT) {
        // This comes first, so that a supervisor that is killed here does not stand by again.
        files.delete(File.REQUEST);
        files.delete(File.STARTED);
      }
      files.write(File.LEASE, checkpoint.encode());
    } catch (IOException e) {
      log(Level.ERROR, "cannot store the lease: " + e);
    }
    hasLeft = checkpoint.phase() == Phase.LEFT;
  }

  @Override
  public boolean hasLeft() {
    return hasLeft;
  }

  @Override
  public boolean mayAcquire() {
    try {
      return isWanted() && !device.isAttachedWithoutFailover();
    } catch (IOException _) {
      return false;
    }
  }

  private boolean isWanted() throws IOException {
    return files.request().equals(Optional.of(Request.RUN));
  }

  @Override
  public void expectTakeover() {
    device.prepare();
  }

  @Override
  public void start(Client client) {
    actions.begin(action -> {
      // A device that pods have used is never replaced under them.
      while (files.read(File.STARTED).isEmpty()) {
        try {
          device.attach(client);
          files.write(File.STARTED, "");
        } catch (IOException e) {
          files.write(File.REFUSAL, String.valueOf(e.getMessage()));
          action.pause(ATTACH_INTERVAL);
        }
      }
      action.report(lease::started);
      while (true) {
        findRefusal().ifPresent(reason -> action.report(() -> lease.refused(reason)));
        action.pause(WATCH_INTERVAL);
      }
    });
  }

  /** Returns why the device cannot recover, if that is so. */
  private Optional<String> findRefusal() throws IOException {
    Optional<AttachmentStatus> status = device.status();
    if (status.isEmpty()) {
      return Optional.of("the device is gone");
    }
    return status
        .filter(now ->
            now.state() == AttachmentStatus.State.FAILED
                || now.state() == AttachmentStatus.State.DEAD)
        .map(AttachmentStatus::detail);
  }

  /** The attach lock protects the data, and the pods can continue if a later renewal succeeds. */
  @Override
  public void lapse() {
    log(Level.WARNING, "the lease has run out, because no node has confirmed its renewal");
  }

  @Override
  public void stop(boolean force) {
    actions.begin(action -> {
      device.thaw();
      Optional<String> busy = isWanted() ? Optional.of("another host needs it") : unmount();
      if (busy.isPresent() && !force) {
        action.report(() -> lease.stopFailed(busy.get()));
        return;
      }
      try {
        if (busy.isPresent()) {
          log(Level.WARNING, "writing back and failing the device: " + busy.get());
          device.sync();
        } else {
          device.detach();
        }
      } catch (IOException e) {
        log(Level.ERROR, "data that was not synced may have been lost: " + e.getMessage());
      }
      device.fail();
      action.report(lease::stopped);
    });
  }

  private Optional<String> unmount() {
    try {
      device.unmount();
      return Optional.empty();
    } catch (IOException e) {
      return Optional.of(String.valueOf(e.getMessage()));
    }
  }

  @Override
  public void abort(String reason) {
    log(Level.WARNING, "giving up the volume, and its unsynced data: " + reason);
    actions.cancel(); // The previous action must not report what the abort does to the device.
    // This also unblocks the previous action.
    var failed =
        Await.start(
            env::ioWhenPossible,
            () -> {
              device.fail();
              return true;
            });
    actions.begin(action -> {
      var _ = action.await(failed.handle((_, _) -> true));
      device.fail(); // The previous action may have attached the volume in the meantime.
      action.report(lease::stopped);
    });
  }

  /** The settings of pods never change. */
  @Override
  public void install(FailoverSettings settings) {}

  private void log(Level level, String text) {
    LOG.log(level, "{0}: {1}", array, text);
  }
}
