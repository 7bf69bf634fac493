package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.SuspendedAttachment.Failover;
import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.attach.failover.FailoverDirectory;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRecord.Holder;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.function.Consumer;

/**
 * Pauses an array's failover and releases the array, and later returns it to the same host. Both
 * directions skip what has been done, so that they can follow any interruption.
 */
record FailoverSuspension(
    HostSystem host, String array, FailoverCluster cluster, Consumer<String> notes, Env env) {
  /** How long this host may take to stand by, and any host to acquire the lease. */
  private static final Duration LEASE_TIMEOUT = Duration.ofMinutes(2);

  /**
   * Returns the state to restore, including what an interrupted command has already changed.
   *
   * @throws CommandException if the array is moving, or another host holds it
   */
  Optional<Failover> inspect(Optional<Failover> earlier) throws IOException, InterruptedException {
    FailoverView view = cluster.poll();
    FailoverRecord record = view.record();
    if (!record.inUse()) {
      return Optional.empty();
    }
    checkNotElsewhere(view);
    return Optional.of(
        new Failover(
            record.paused() && earlier.map(Failover::paused).orElse(true),
            holds(record) || earlier.filter(Failover::held).isPresent()));
  }

  private void checkNotElsewhere(FailoverView view) throws IOException {
    FailoverRecord record = view.record();
    if (record.move().isPresent()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s is moving to %s; when it has arrived, run the command there"
              .formatted(array, record.move().get().to()));
    }
    // The node decides whether a silent holder may still write.
    if (record.holder().isPresent() && !holds(record) && !view.holderSilent()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s holds %s, and must stop its services; run the command there"
              .formatted(record.holder().get().host(), array));
    }
  }

  private Optional<Candidate> self(FailoverRecord record) throws IOException {
    Optional<FailoverConfig> config = new FailoverUnits(host, array).config();
    return config.isEmpty()
        ? Optional.empty()
        : new FailoverIdentity(host, config.get(), HostName.local()).currentEntry(record);
  }

  private boolean holds(FailoverRecord record) throws IOException {
    return record.holder().isPresent()
        && record.holder().map(Holder::host).equals(self(record).map(Candidate::host));
  }

  void suspend(Failover earlier) throws IOException, InterruptedException {
    pause(true);
    checkNotElsewhere(cluster.poll());
    if (earlier.held()) {
      leave();
    }
  }

  private void leave() throws IOException, InterruptedException {
    new FailoverDetach(host, array, notes, env).leave(false);
  }

  private void pause(boolean paused) throws IOException, InterruptedException {
    var _ = cluster.run(new FailoverRequest.Pause(cluster.uuid(), paused));
  }

  /** Restores the holder and the pause setting, and waits until the services run. */
  void restore(Failover earlier) throws IOException, InterruptedException {
    if (!cluster.read().inUse()) {
      return;
    }
    try {
      if (earlier.held()) {
        reacquire();
      }
    } finally {
      // If this host cannot take the array, a standby should.
      pause(earlier.paused());
    }
    if (earlier.held()) {
      awaitServices();
    } else if (earlier.paused()) {
      notes.accept(
          "takeovers remain paused; to allow them, run mirrorctl failover %s --resume"
              .formatted(array));
    }
  }

  private void reacquire() throws IOException, InterruptedException {
    if (!FailoverDirectory.of(array).request().equals(Optional.of(FailoverDirectory.Request.RUN))) {
      leave(); // An interrupted departure must end before the unit can start again.
      host.systemd().run("start", FailoverConfig.candidateUnit(array));
    }
    long deadline = env.millis() + LEASE_TIMEOUT.toMillis();
    for (FailoverRecord now = cluster.read();
        now.holder().isEmpty();
        now = cluster.poll().record()) {
      checkDeadline(deadline);
      Optional<Candidate> self = self(now).filter(now.successors()::contains);
      if (self.isEmpty() || now.move().isPresent() || !now.paused()) {
        continue;
      }
      if (self.get().abstains()) {
        // The services have failed on the replaced data, and only resuming clears that record.
        pause(false);
      } else {
        long id = env.random().nextLong(1, Long.MAX_VALUE);
        var _ =
            cluster.run(
                new FailoverRequest.Move(cluster.uuid(), id, self.map(Candidate::host), false));
      }
    }
  }

  /** A holder that renews its lease may take any time, for example to recover a database. */
  private void awaitServices() throws IOException, InterruptedException {
    notes.accept("waiting for the mount and the services");
    long deadline = env.millis() + LEASE_TIMEOUT.toMillis();
    while (true) {
      FailoverView view = cluster.poll();
      Optional<Holder> holder = view.record().holder().filter(_ -> !view.holderSilent());
      if (holder.isPresent()) {
        String name = holder.get().host();
        if (holder.get().running()) {
          holder.get().inactive().forEach(unit -> notes.accept(unit.describe()));
          notes.accept(name + " holds the array");
          return;
        }
        Optional<FailoverRecord.Failure> failure =
            view.record().candidate(name).flatMap(Candidate::failure);
        if (failure.isPresent()) {
          throw new ServiceFailure("on %s, %s".formatted(name, failure.get().reason()));
        }
        deadline = env.millis() + LEASE_TIMEOUT.toMillis();
      }
      checkDeadline(deadline);
    }
  }

  private void checkDeadline(long deadline) throws IOException {
    if (env.millis() > deadline) {
      throw new IOException("no host has taken the array; see journalctl -u mirrorctl-attachments");
    }
  }

  /** Signals that failover has been restored, and is now handling a failure of its services. */
  static final class ServiceFailure extends IOException {
    private static final long serialVersionUID = 1;

    ServiceFailure(String message) {
      super(message);
    }
  }
}
