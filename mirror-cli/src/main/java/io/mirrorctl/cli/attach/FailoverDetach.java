package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.attach.failover.FailoverDirectory;
import io.mirrorctl.attach.failover.FailoverDirectory.File;
import io.mirrorctl.attach.failover.FailoverDirectory.Request;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.HostName;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.function.Consumer;

/** The part of {@code detach} that withdraws this host from an array's failover. */
record FailoverDetach(HostSystem host, String array, Consumer<String> notes, Env env) {
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);
  private static final Duration NOTE_DELAY = Duration.ofSeconds(15);

  boolean isInstalled() {
    return new FailoverUnits(host, array).exists();
  }

  /**
   * Releases the array if this host holds it, and stops standing by until the next boot.
   *
   * @param force whether to fail the device instead of stopping the services cleanly
   * @throws CommandException if the file system is busy, in which case the services start again
   */
  void leave(boolean force) throws IOException, InterruptedException {
    FailoverDirectory files = FailoverDirectory.of(array);
    Request wanted = force ? Request.ABORT_AND_LEAVE : Request.LEAVE;
    Optional<Request> current = files.request();
    if (current.isPresent()) {
      files.delete(File.REFUSAL);
      if (current.get().compareTo(wanted) < 0) {
        files.write(File.REQUEST, wanted.name());
      }
      host.systemd().run("start", "--no-block", "mirrorctl-attachments.service");
      awaitDeparture(files);
    }
    host.systemd().run("stop", FailoverConfig.candidateUnit(array));
  }

  private void awaitDeparture(FailoverDirectory files) throws IOException, InterruptedException {
    long noteTime = env.millis() + NOTE_DELAY.toMillis();
    while (files.request().isPresent()) {
      Optional<String> refusal = files.read(File.REFUSAL);
      if (refusal.isPresent()) {
        throw new CommandException(
            ExitCode.FAILED, refusal.get() + ". The services are being started again");
      }
      if (env.millis() > noteTime) {
        noteTime = Long.MAX_VALUE;
        notes.accept(
            "waiting for the services to stop and the data to be written back; see journalctl -u mirrorctl-attachments");
      }
      env.sleep(POLL_INTERVAL);
    }
  }

  /**
   * Removes this host from the candidates, and removes its units. It must have left.
   *
   * @param force whether to remove the units even if no node responds
   */
  void forget(boolean force) throws IOException, InterruptedException {
    var units = new FailoverUnits(host, array);
    String self = HostName.local();
    try {
      FailoverConfig config = units.config().orElseThrow();
      var identity = new FailoverIdentity(host, config, HostName.local());
      self = identity.enrollment().host();
      try (var cluster = new FailoverCluster(config.uuid(), config.currentNodes(), env)) {
        for (String entry : identity.entries(cluster.read())) {
          var _ = cluster.run(new FailoverRequest.Withdraw(config.uuid(), entry));
        }
      }
    } catch (IOException e) {
      String advice =
          "run mirrorctl failover %s --forget %s on another host".formatted(array, self);
      if (!force) {
        throw new CommandException(
            ExitCode.FAILED,
            "%s: this host has left, but the cluster still lists it: %s. Alternatively, add --force, and later %s"
                .formatted(array, e.getMessage(), advice),
            e);
      }
      notes.accept("the cluster still lists this host; " + advice);
    }
    units.remove(notes);
  }
}
