package io.mirrorctl.cli.setup;

import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.NbdTls;
import io.mirrorctl.node.answer.CommandException;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Consumer;

/**
 * The pass of a {@link TlsRollout} that one run of {@code upgrade} makes. This class writes the
 * files, and records which servers have yet to read them. The caller holds the lock of {@code
 * setup}, and restarts those servers in the host's turn.
 *
 * <p>Threading: one thread.
 */
public final class TlsUpgrade {
  private final HostSystem host;
  private final TlsRollout rollout;
  private final boolean dryRun;
  private final Consumer<String> notes;
  private final Set<String> restarts = new TreeSet<>();

  /** The host's state, if its cluster has not completed the rollout on this host. */
  private Optional<SetupState> state = Optional.empty();

  private boolean inPass;

  /** Creates the pass for the services that {@code setup} has configured. */
  public TlsUpgrade(HostSystem host, boolean dryRun, Consumer<String> notes) {
    this(host, new RunningServices.Live(SetupCommand.nodeOf(host), Env.system()), dryRun, notes);
  }

  TlsUpgrade(HostSystem host, RunningServices services, boolean dryRun, Consumer<String> notes) {
    this.host = host;
    this.rollout = new TlsRollout(host, services, notes);
    this.dryRun = dryRun;
    this.notes = notes;
  }

  /**
   * Determines the pass without changing anything. An interrupted pass is continued instead of a
   * new one.
   *
   * @return the units that a new pass would restart, or empty if none is due
   * @throws CommandException if the pass conflicts with a setting of the operator
   */
  public Optional<Set<String>> plan() throws IOException {
    state = SetupState.load(host).filter(own -> isInterrupted(own) || isOpen(own.settings()));
    if (state.isEmpty() || !host.runsSystemd()) {
      return Optional.empty();
    }
    if (isInterrupted(state.get())) {
      restarts.addAll(state.get().pendingRestarts());
      inPass = true;
      return Optional.empty();
    }
    return Optional.of(
        Set.copyOf(
            new HostConfigInstaller(host, state, true, _ -> {})
                .rewrite(next(), _ -> {})
                .pendingRestarts()));
  }

  private boolean isInterrupted(SetupState own) {
    return TlsRollout.isInterrupted(host, own);
  }

  private static boolean isOpen(HostSetupSettings settings) {
    return settings.cluster().filter(cluster -> !cluster.tls()).isPresent();
  }

  private HostSetupSettings next() {
    HostSetupSettings settings = state.orElseThrow().settings();
    return settings.with(settings.cluster().orElseThrow().withNextTlsMode());
  }

  /**
   * Begins the pass that {@link #plan} has found due.
   *
   * @param written receives the path of each changed file
   * @throws CommandException if a server or client still needs plain connections
   */
  public void begin(Consumer<String> written) throws IOException, InterruptedException {
    if (next().cluster().orElseThrow().tlsMode() == NbdTls.Mode.REQUIRE) {
      rollout.checkSecondPass(state.orElseThrow().settings());
    }
    state =
        Optional.of(
            new HostConfigInstaller(host, state, dryRun, step -> written.accept(step.target()))
                .rewrite(next(), notes));
    restarts.addAll(state.get().pendingRestarts());
    inPass = true;
  }

  /** Returns whether a pass is in progress. It must also reload the host's attachments. */
  public boolean isInPass() {
    return inPass;
  }

  /** Returns whether a unit has yet to read its new settings. */
  public boolean needsRestart(String unit) {
    return restarts.contains(unit);
  }

  /** Records that a unit has restarted. */
  public void restarted(String unit) throws IOException {
    if (restarts.remove(unit)) {
      save();
    }
  }

  /** Ends the pass. The units that are left are stopped, and read their files when they start. */
  public void finish() throws IOException {
    if (!restarts.isEmpty()) {
      restarts.clear();
      save();
    }
  }

  private void save() throws IOException {
    SetupState own = state.orElseThrow();
    if (!dryRun) {
      new SetupState(own.settings(), own.files(), own.units(), List.copyOf(restarts)).save(host);
    }
  }

  /** Describes the progress of the rollout, unless it had ended before this command. */
  public List<String> advice() throws IOException, InterruptedException {
    return state.isEmpty() || dryRun ? List.of() : rollout.advice(state.get().settings(), true);
  }
}
