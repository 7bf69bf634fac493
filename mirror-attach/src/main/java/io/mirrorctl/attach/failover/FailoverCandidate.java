package io.mirrorctl.attach.failover;

import com.google.common.base.Throwables;
import io.mirrorctl.attach.AttachmentStatus;
import io.mirrorctl.attach.failover.FailoverDirectory.File;
import io.mirrorctl.attach.failover.FailoverDirectory.Request;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverLease;
import io.mirrorctl.nbd.failover.FailoverLease.Checkpoint;
import io.mirrorctl.nbd.failover.FailoverLeases;
import io.mirrorctl.nbd.failover.FailoverReply;
import io.mirrorctl.nbd.failover.FailoverRequest.Enrollment;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.InactiveUnit;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;

/**
 * This host's part in the failover of one array, from the request to run until it has left. It
 * connects the lease with its {@link HostRole}, passes on the requests of the operator, and
 * announces the service address.
 *
 * <p>Threading: one thread at a time calls {@link #poll}.
 */
final class FailoverCandidate {
  private static final System.Logger LOG = System.getLogger(FailoverCandidate.class.getName());

  /** How long a host that has stopped its services waits for the cluster to record that it left. */
  private static final Duration DEPARTURE_TIMEOUT = Duration.ofSeconds(5);

  /**
   * The number of announcements at consecutive polls, because one can be lost. They then continue
   * at an interval, because a former holder that resumes from a pause can claim the address again.
   */
  private static final int FIRST_ANNOUNCEMENTS = 5;

  private static final Duration ANNOUNCEMENT_INTERVAL = Duration.ofSeconds(5);

  private final FailoverConfig config;
  private final FailoverDirectory files;
  private final HeldDevice device;
  private final HostRole controller;
  private final CompletableFuture<FailoverLease> lease = new CompletableFuture<>();
  private final Env env;

  private Request handled = Request.RUN;
  private CompletableFuture<Void> departure = new CompletableFuture<>();
  private long heldMillis;
  private boolean acknowledged;
  private Optional<ServiceAddress> announced = Optional.empty();
  private int announcements;
  private long announcedMillis;
  private String announcementError = "";
  private String loggedRefusal = "";

  FailoverCandidate(
      FailoverConfig config,
      FailoverDirectory files,
      HeldDevice device,
      Function<FailoverController.Reports, HostRole> role,
      Env env) {
    this.config = config;
    this.files = files;
    this.device = device;
    this.controller = role.apply(new LeaseReports());
    this.env = env;
  }

  /** Starts the heartbeats, and continues a lease that the previous supervisor held. */
  void start(FailoverLeases leases, Enrollment enrollment, long hostId) throws IOException {
    Optional<Checkpoint> restored = files.checkpoint();
    if (restored.isPresent()) {
      controller.restore(restored.get());
    }
    lease.complete(leases.add(enrollment, hostId, restored, controller));
  }

  /** Does the periodic work, and returns false once this host has left. */
  boolean poll() throws IOException {
    if (controller.hasLeft() || !followRequest()) {
      return false;
    }
    logRefusal();
    if (lease.join().lastReply().orElse(null) instanceof FailoverReply.Accepted reply) {
      controller.setPaused(reply.view().record().paused());
    }
    if (lease.join().checkpoint().phase().isHolder()) {
      lease
          .join()
          .connected(
              device.status().map(AttachmentStatus::state).filter(this::isConnected).isPresent());
      announce();
    }
    return true;
  }

  private void logRefusal() {
    if (lease.join().lastReply().orElse(null) instanceof FailoverReply.Refused refused
        && refused.code() != FailoverReply.Refusal.UNAVAILABLE
        && !refused.message().equals(loggedRefusal)) {
      loggedRefusal = refused.message();
      LOG.log(Level.ERROR, "{0}: this host cannot stand by: {1}", config.array(), loggedRefusal);
    }
  }

  private boolean isConnected(AttachmentStatus.State state) {
    return state.isServing() || state == AttachmentStatus.State.WAITING_FOR_SPACE;
  }

  private boolean followRequest() throws IOException {
    Request request = acknowledged ? handled : files.request().orElse(Request.KILL_AND_LEAVE);
    if (request.compareTo(handled) > 0) {
      handled = request;
      heldMillis = env.millis();
      departure =
          request == Request.KILL_AND_LEAVE
              ? lease.join().handOver()
              : lease.join().leave(files.servesPods(), request != Request.LEAVE);
      if (request == Request.ABORT_AND_LEAVE) {
        lease.join().refused("the array was detached by force");
      }
    }
    if (handled == Request.RUN) {
      return true;
    }
    if (departure.isCompletedExceptionally()) {
      handled = Request.RUN;
      if (files.request().equals(Optional.of(Request.LEAVE))) {
        files.write(File.REQUEST, Request.RUN.name());
      }
      files.write(
          File.REFUSAL,
          String.valueOf(Throwables.getRootCause(departure.exceptionNow()).getMessage()));
      return true;
    }
    boolean left = departure.isDone();
    if (!left
        && (lease.join().checkpoint().phase() != FailoverLease.Phase.RELEASING
            || lease.join().isAwaitingSuccessor())) {
      heldMillis = env.millis();
    }
    if (!acknowledged && (left || env.millis() - heldMillis >= DEPARTURE_TIMEOUT.toMillis())) {
      acknowledged = true;
      if (!files.request().equals(Optional.of(Request.RUN))) {
        files.delete(File.REQUEST);
      }
    }
    return !left;
  }

  private void announce() {
    Optional<ServiceAddress> active = controller.activeAddress();
    if (active.isEmpty() || !active.equals(announced)) {
      announced = active;
      announcements = 0;
    }
    if (active.isPresent()
        && (announcements < FIRST_ANNOUNCEMENTS
            || env.millis() - announcedMillis >= ANNOUNCEMENT_INTERVAL.toMillis())) {
      announcements = Math.min(announcements + 1, FIRST_ANNOUNCEMENTS);
      announcedMillis = env.millis();
      ServiceAddress address = active.get();
      try {
        AddressAnnouncer.announce(address.address(), address.findInterface());
        announcementError = "";
      } catch (IOException e) {
        if (!e.toString().equals(announcementError)) {
          announcementError = e.toString();
          LOG.log(
              Level.WARNING,
              "{0}: cannot announce {1}, so clients may be slow to find this host: {2}",
              config.array(),
              address,
              e.getMessage());
        }
      }
    }
  }

  /** The controller of a restored lease can have a result before the lease exists. */
  private final class LeaseReports implements FailoverController.Reports {
    @Override
    public void started() {
      lease.join().started();
    }

    @Override
    public void inactive(List<InactiveUnit> units) {
      lease.join().inactive(units);
    }

    @Override
    public void failed(String reason) {
      lease.join().failed(reason);
    }

    @Override
    public void stopped() {
      lease.join().stopped();
    }

    @Override
    public void stopFailed(String reason) {
      lease.join().stopFailed(reason);
    }

    @Override
    public void refused(String reason) {
      lease.join().refused(reason);
    }

    @Override
    public void installed(FailoverSettings settings) {
      lease.join().installed(settings);
    }

    @Override
    public void installFailed(FailoverSettings settings, String reason) {
      lease.join().installFailed(settings, reason);
    }
  }
}
