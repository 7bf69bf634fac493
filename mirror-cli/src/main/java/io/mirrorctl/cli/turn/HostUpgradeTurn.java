package io.mirrorctl.cli.turn;

import io.mirrorctl.attach.failover.FailoverConfig;
import io.mirrorctl.cli.command.base.Subcommand;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.setup.SetupHostName;
import io.mirrorctl.cli.turn.RestartVerdict.Effect;
import io.mirrorctl.cli.turn.RestartVerdict.Objection;
import io.mirrorctl.cluster.upgrade.TurnState;
import io.mirrorctl.cluster.upgrade.TurnTaker;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.store.Reconnection;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.zookeeper.ZooKeeperOptions;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.commands.HostStopRules;
import io.mirrorctl.node.daemon.control.NodeClient;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Consumer;

/**
 * The turn of this host. A host in a cluster reserves it in ZooKeeper through a {@link TurnTaker}.
 * A standalone host only waits for its own recovery.
 */
public final class HostUpgradeTurn implements UpgradeTurn {
  private static final String LOCK = "/run/mirrorctl-upgrade";
  private static final Duration POLL_INTERVAL = Duration.ofSeconds(1);

  private final LockFile lock;
  private final List<String> failoverArrays;
  private final Optional<ClusterConnection> connection;
  private final Optional<TurnTaker> taker;
  private final HostSurveyor surveyor;
  private final HostStopRules rules;
  private final Options options;
  private final Consumer<String> notes;
  private final Env env;
  private final String name;
  private final Set<String> standaloneGoals = new TreeSet<>();
  private final Set<String> announcedPauses = new HashSet<>();

  /**
   * Opens the turn without connecting to anything.
   *
   * @param nodes a client for each node of the host, whether or not the node is running
   * @param notes receives what the command waits for, and the pauses that it causes
   * @throws CommandException if another upgrade runs on this host, or the host belongs to several
   *     clusters
   */
  public static UpgradeTurn open(
      HostSystem host,
      Subcommand.Root root,
      List<NodeClient> nodes,
      Options options,
      Consumer<String> notes)
      throws IOException {
    List<ZooKeeperOptions> clusters = ClusterConnection.configured(host, root);
    if (clusters.size() > 1) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "several clusters are configured in /etc/mirrorctl, but a host can take turns in only one;"
              + " run mirrorctl ok-to-stop for each node, and restart the services manually");
    }
    return new HostUpgradeTurn(
        host,
        SetupHostName.read(host),
        clusters.stream().findFirst(),
        nodes,
        options,
        notes,
        HostStopRules.OF_THIS_HOST,
        Env.system());
  }

  private static LockFile lock(HostSystem host) throws IOException {
    Files.createDirectories(host.path("/run"));
    return LockFile.tryAcquire(host.path(LOCK))
        .orElseThrow(() ->
            new CommandException(
                ExitCode.FAILED,
                "mirrorctl upgrade is already running on this host; wait for it, or interrupt it"));
  }

  HostUpgradeTurn(
      HostSystem host,
      String name,
      Optional<ZooKeeperOptions> cluster,
      List<NodeClient> nodes,
      Options options,
      Consumer<String> notes,
      HostStopRules rules,
      Env env)
      throws IOException {
    this.failoverArrays = FailoverConfig.arraysIn(host.path(FailoverConfig.DIRECTORY));
    this.lock = lock(host);
    this.name = name;
    this.options = options;
    this.notes = notes;
    this.rules = rules;
    this.env = env;
    this.connection = cluster.map(servers -> new ClusterConnection(servers, env));
    this.surveyor = new HostSurveyor(connection, nodes, env);
    this.taker = connection.map(one -> new TurnTaker(name, one.session(), this::unreached, env));
  }

  @Override
  public void awaitPermission(Set<Service> remaining) throws IOException, InterruptedException {
    repeat(
        "the next service was not restarted",
        () -> {
          if (taker.isPresent()) {
            return taker.get().tryPermit(() -> verdict(remaining));
          }
          TurnTaker.Verdict verdict = verdict(remaining);
          standaloneGoals.addAll(verdict.goals());
          return verdict.obstacles();
        });
  }

  @Override
  public void finish() throws IOException, InterruptedException {
    repeat(
        "this host has not recovered from its restarts",
        () -> {
          if (taker.isEmpty()) {
            return standaloneGoals.isEmpty() ? List.of() : unreached(standaloneGoals);
          }
          List<String> reasons = taker.get().tryFinish();
          // A command that had nothing to restart does not depend on ZooKeeper.
          return taker.get().isInvolved() ? reasons : List.of();
        });
  }

  @Override
  public List<String> preview(Set<Service> services) throws IOException, InterruptedException {
    List<String> reasons = new ArrayList<>();
    try {
      if (connection.isPresent()) {
        TurnState state = TurnState.read(connection.get().session().store());
        if (!state.isFree() && !state.isHeldBy(name)) {
          reasons.add(TurnTaker.describe(state));
        }
      }
      reasons.addAll(verdict(services).obstacles());
    } catch (IOException e) {
      reasons.add(connection.orElseThrow(() -> e).session().recoverFrom(e));
    }
    return reasons;
  }

  @Override
  public String release(String host) throws IOException {
    Store store =
        connection
            .orElseThrow(() ->
                new CommandException(
                    ExitCode.USAGE, "this host belongs to no cluster, so it takes no turns"))
            .session()
            .store();
    return Reconnection.retry(store, () -> release(host, store));
  }

  private static String release(String host, Store store) throws IOException {
    TurnState state = TurnState.read(store);
    if (state.isFree()) {
      return "No host has the turn.";
    }
    if (state.record().isPresent() && !state.isHeldBy(host)) {
      throw new CommandException(
          ExitCode.FAILED,
          "%s has the turn, not %s, so nothing was changed".formatted(state.holderName(), host));
    }
    if (state.isRunning() || !state.release(store)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the upgrade is still running on %s; interrupt it there, and repeat this command after a few seconds"
              .formatted(state.holderName()));
    }
    return "The turn of %s has ended.".formatted(state.holderName());
  }

  private TurnTaker.Verdict verdict(Set<Service> services)
      throws IOException, InterruptedException {
    HostSurvey survey = surveyor.take(true);
    List<String> obstacles = new ArrayList<>();
    List<String> refusals = new ArrayList<>();
    List<String> pauses = new ArrayList<>();
    for (Objection objection : RestartVerdict.objections(survey, services, rules)) {
      if (objection.effect() == Effect.WAIT) {
        obstacles.add(objection.text());
      } else if (objection.effect() == Effect.PAUSE) {
        pauses.add("I/O pauses during the restart, because " + objection.text());
      } else if (options.allowOutage()) {
        pauses.add("--allow-outage overrides this objection: " + objection.text());
      } else if (objection.effect() == Effect.REFUSE) {
        refusals.add(objection.text());
      } else {
        obstacles.add(objection.text() + ". To proceed anyway, use --allow-outage");
      }
    }
    if (!refusals.isEmpty()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the services of this host cannot be restarted without an outage: %s. To accept the outage, repeat the command with --allow-outage"
              .formatted(String.join(". Also, ", refusals)));
    }
    if (!pauses.isEmpty() && !failoverArrays.isEmpty()) {
      pauses.add(
          ("this host uses failover for %s. If the interruption lasts longer than the lease, the"
                  + " services of a failover mount can stop until the cluster has recovered")
              .formatted(String.join(", ", failoverArrays)));
    }
    if (obstacles.isEmpty()) {
      pauses.stream().filter(announcedPauses::add).forEachOrdered(notes);
    }
    return new TurnTaker.Verdict(obstacles, new RecoveryGoals(survey, rules).before(services));
  }

  private List<String> unreached(Set<String> goals) throws IOException, InterruptedException {
    return new RecoveryGoals(surveyor.take(false), rules).unreached(goals);
  }

  private interface Attempt {
    /** Returns the reasons for another attempt. */
    List<String> run() throws IOException, InterruptedException;
  }

  private void repeat(String consequence, Attempt attempt)
      throws IOException, InterruptedException {
    long start = env.millis();
    long limit = options.timeout().map(Duration::toMillis).orElse(Long.MAX_VALUE);
    List<String> shown = List.of();
    for (List<String> reasons = attempt.run(); !reasons.isEmpty(); reasons = attempt.run()) {
      if (env.millis() - start >= limit) {
        throw new CommandException(
            ExitCode.FAILED,
            "the timeout has expired, and %s: %s. To continue, repeat the command"
                .formatted(consequence, String.join(". Also, ", reasons)));
      }
      for (String reason : reasons) {
        if (!shown.contains(reason)) {
          notes.accept("waiting: " + reason);
        }
      }
      shown = reasons;
      env.sleep(POLL_INTERVAL);
    }
  }

  @Override
  public void close() {
    connection.ifPresent(ClusterConnection::close);
    try {
      lock.close();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
