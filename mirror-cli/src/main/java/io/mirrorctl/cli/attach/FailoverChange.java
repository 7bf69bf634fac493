package io.mirrorctl.cli.attach;

import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.attach.failover.ServiceAddress;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.failover.FailoverRecord;
import io.mirrorctl.nbd.failover.FailoverRecord.Candidate;
import io.mirrorctl.nbd.failover.FailoverRequest;
import io.mirrorctl.nbd.failover.FailoverSettings;
import io.mirrorctl.nbd.failover.FailoverView;
import io.mirrorctl.nbd.failover.HostProfile;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.stream.Collectors;

/** Changes the failover settings of an array, and waits until the running hosts have followed. */
record FailoverChange(
    HostSystem host, String array, FailoverCluster cluster, Consumer<String> notes, Env env) {
  private static final Duration NOTE_DELAY = Duration.ofSeconds(15);

  /**
   * Makes the change, and returns the record after it.
   *
   * @throws CommandException if a host cannot follow; if that is the holder, the change is undone
   */
  FailoverRecord run(FailoverRecord before, FailoverSettings wanted)
      throws IOException, InterruptedException {
    FailoverSettings old = before.sharedSettings();
    boolean isNew = !wanted.equals(old);
    FailoverSettings next = wanted.withRevision(old.revision() + (isNew ? 1 : 0));
    if (isNew) {
      cluster.requireCurrentRelease();
      check(old, next);
      var _ = cluster.run(new FailoverRequest.Configure(cluster.uuid(), next.toMap()));
    }
    FailoverRecord after = awaitHosts(next.revision());
    if (after.sharedSettings().revision() > next.revision()) {
      throw new CommandException(ExitCode.FAILED, whyReplaced(after, next.revision()));
    }
    report(after);
    return after;
  }

  private String whyReplaced(FailoverRecord record, long revision) {
    Optional<String> holder = record.holder().map(FailoverRecord.Holder::host);
    return holder
        .flatMap(record::candidate)
        .flatMap(Candidate::adoption)
        .flatMap(HostProfile.Adoption::obstacle)
        .filter(obstacle -> obstacle.revision() == revision)
        .map(obstacle ->
            "on %s, %s. The change has been undone"
                .formatted(holder.orElseThrow(), obstacle.reason()))
        .orElse("the settings have changed again; see mirrorctl failover " + array);
  }

  private void check(FailoverSettings old, FailoverSettings next) throws IOException {
    Optional<FailoverConfig> own = new FailoverUnits(host, array).config();
    if (own.isPresent()) {
      var _ = new FailoverInstallation(host).prepare(own.get(), next);
    }
    Optional<ServiceAddress> address = next.address().map(ServiceAddress::parse);
    if (address.isPresent()
        && !old.address()
            .map(text -> ServiceAddress.parse(text).address())
            .equals(address.map(ServiceAddress::address))) {
      FailoverInstallation.checkUnanswered(address.get());
    }
  }

  /** A unit may take any time to start or stop, and a host that dies goes offline. */
  private FailoverRecord awaitHosts(long revision) throws IOException, InterruptedException {
    long noteTime = env.millis() + NOTE_DELAY.toMillis();
    while (true) {
      FailoverView view = cluster.poll();
      FailoverRecord record = view.record();
      List<String> pending =
          record.candidates().stream()
              .filter(one -> one.state() == FailoverRecord.State.ONLINE)
              .filter(one -> one.adoption().isPresent())
              .filter(one -> !record.isUpToDate(one) && record.obstacle(one).isEmpty())
              .map(Candidate::host)
              .toList();
      if (pending.isEmpty() && record.sharedSettings().revision() >= revision) {
        return record;
      }
      if (env.millis() > noteTime) {
        if (pending.isEmpty()) {
          throw new IOException("the cluster has lost the change; repeat the command");
        }
        noteTime = env.millis() + NOTE_DELAY.multipliedBy(4).toMillis();
        notes.accept(
            "waiting for %s; see journalctl -u mirrorctl-attachments there"
                .formatted(String.join(", ", pending)));
      }
    }
  }

  private void report(FailoverRecord record) throws CommandException {
    record.candidates().stream()
        .filter(one -> !record.isUpToDate(one) && record.obstacle(one).isEmpty())
        .forEach(
            one -> notes.accept(one.host() + " installs the change before it stands by again"));
    String obstacles =
        record.candidates().stream()
            .flatMap(one ->
                record
                    .obstacle(one)
                    .map(reason -> "On %s, %s".formatted(one.host(), reason))
                    .stream())
            .collect(Collectors.joining(". "));
    if (!obstacles.isEmpty()) {
      throw new CommandException(
          ExitCode.FAILED,
          "the settings have changed, but a host cannot take over until it has them. %s. It tries again automatically"
              .formatted(obstacles));
    }
  }
}
