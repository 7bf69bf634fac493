package io.mirrorctl.cli.setup;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.Objects.requireNonNull;

import com.google.common.collect.Iterables;
import com.google.common.collect.Sets;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.zookeeper.ServerDataDirectory;
import io.mirrorctl.nbd.ClientTlsPolicy;
import io.mirrorctl.net.MovedHosts;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Consumer;

/**
 * An installer that updates a host's files and systemd units to match the desired configuration. It
 * detects all conflicts before making the first change. It records the setup state before starting
 * any service, so the operator can complete an interrupted run by repeating the command.
 */
final class HostConfigInstaller {
  private static final String ENABLED_UNITS = "/etc/systemd/system/multi-user.target.wants";
  private static final Duration START_TIMEOUT = Duration.ofMinutes(5);
  private static final String TRIM_SERVICE = "mirrorctl-trim.service";
  private static final String SERVER_ID_FILE = "/myid";

  /**
   * An installation step. In a dry run, the step is reported but not performed. A step with the
   * action "run" is a command that the operator must run manually.
   */
  record Step(String action, String target) {
    /** The action for a pool that is skipped, because it is unavailable. */
    static final String MISSING = "missing";

    /** The action for a pool that stays mounted, because a program uses it. */
    static final String BUSY = "busy";

    boolean isChange() {
      return !List.of("keep", "run", MISSING).contains(action);
    }
  }

  private final HostSystem host;
  private final Optional<SetupState> previous;
  private final Map<String, String> generated;
  private final boolean dryRun;
  private final Consumer<Step> steps;
  private final HostPools previousPools;
  private final PoolPreparer pools;

  HostConfigInstaller(
      HostSystem host, Optional<SetupState> previous, boolean dryRun, Consumer<Step> steps) {
    this.host = host;
    this.previous = previous;
    this.generated = previous.map(SetupState::files).orElse(Map.of());
    this.dryRun = dryRun;
    this.steps = steps;
    this.previousPools = previous.map(state -> state.settings().pools()).orElse(HostPools.NONE);
    this.pools = new PoolPreparer(host, dryRun, steps);
  }

  /**
   * Installs the settings.
   *
   * @param waitForNode whether the node can become ready now, which requires a ZooKeeper majority
   */
  void install(HostSetupSettings settings, boolean waitForNode) throws IOException {
    install(settings, waitForNode, List.of(), _ -> {});
  }

  /**
   * Works like {@link #install(HostSetupSettings, boolean)}.
   *
   * @param lostAddresses the earlier addresses that this host no longer has
   * @param notes receives remarks about the operator's own settings, and about faulty pools
   */
  void install(
      HostSetupSettings settings,
      boolean waitForNode,
      List<String> lostAddresses,
      Consumer<String> notes)
      throws IOException {
    checkNoOtherNode();
    var desired = new HostConfigFileGenerator(settings, generatedTlsHosts());
    var edits = new OperatorEdits(host, generated, settings, lostAddresses);
    Set<String> restarts =
        new TreeSet<>(previous.map(SetupState::pendingRestarts).orElse(List.of()));
    Map<String, String> writes = findChanges(desired, edits, restarts);
    edits.notes().forEach(notes);
    Sets.difference(edits.edited(), writes.keySet())
        .forEach(file -> steps.accept(new Step("keep", file)));
    if (changesKeys(settings)) {
      restarts.addAll(desired.services());
      recordKeys(settings, restarts);
    }
    List<HostPools.Entry> added = settings.pools().notIn(previousPools);
    for (HostPools.Entry pool : added) {
      pools.create(pool, settings, notes);
    }
    previousPools.removedIn(settings.pools()).forEach(pools::retire);
    for (HostPools.Entry dead : previousPools.replacedIn(settings.pools())) {
      release(dead);
    }
    removeExcept(desired.units(), desired.files().keySet());
    for (String file : writes.keySet()) {
      if (file.endsWith(SERVER_ID_FILE)) {
        markEarlierZooKeeperData(file.substring(0, file.lastIndexOf(SERVER_ID_FILE)));
      }
    }
    if (!dryRun) {
      write(
          writes,
          new SetupState(settings, desired.files(), desired.units(), List.copyOf(restarts)));
      for (String file : desired.files().keySet()) {
        SizeLimitedFileIo.delete(host.path(OperatorEdits.originalOf(file)));
      }
    }
    writes
        .keySet()
        .forEach(file ->
            steps.accept(new Step(edits.edited().contains(file) ? "merge" : "write", file)));
    publishMovedHosts();
    if (host.runsSystemd()) {
      if (hasUnitFile(writes.keySet())
          || (!restarts.isEmpty() && hasUnitFile(desired.files().keySet()))) {
        systemctl("daemon-reload");
      }
      for (HostPools.Entry pool : settings.pools().entries()) {
        mount(pool, added.contains(pool));
      }
    }
    for (HostPools.Entry pool : settings.pools().entries()) {
      pools.grow(pool, notes); // A full pool has no room for a new marker.
      pools.adopt(pool, settings);
      pools.reserve(pool, notes);
    }
    PoolRisks.find(host, settings.pools()).forEach(notes);
    if (!host.runsSystemd()) {
      desired.commands().forEach(command -> steps.accept(new Step("run", command)));
      return;
    }
    for (String unit : desired.units().stream().filter(one -> !isMount(one)).toList()) {
      activate(
          unit,
          restarts.remove(unit),
          waitForNode || !unit.equals(HostConfigFileGenerator.NODE_UNIT));
      if (!dryRun) {
        new SetupState(settings, desired.files(), desired.units(), List.copyOf(restarts))
            .save(host);
      }
    }
  }

  /**
   * Writes the files for settings with the same units and pools, and leaves the restarts to the
   * caller.
   *
   * @return the new state, which lists those restarts
   */
  SetupState rewrite(HostSetupSettings settings, Consumer<String> notes) throws IOException {
    var desired = new HostConfigFileGenerator(settings, generatedTlsHosts());
    var edits = new OperatorEdits(host, generated, settings, List.of());
    Set<String> restarts = new TreeSet<>(previous.orElseThrow().pendingRestarts());
    Map<String, String> writes = findChanges(desired, edits, restarts);
    edits.notes().forEach(notes);
    var state = new SetupState(settings, desired.files(), desired.units(), List.copyOf(restarts));
    if (!dryRun) {
      write(writes, state);
    }
    writes.keySet().forEach(file -> steps.accept(new Step("write", file)));
    if (hasUnitFile(writes.keySet())) {
      systemctl("daemon-reload");
    }
    return state;
  }

  /** Returns the files that must be written, and adds the units that read them to the restarts. */
  private Map<String, String> findChanges(
      HostConfigFileGenerator desired, OperatorEdits edits, Set<String> restarts)
      throws IOException {
    Map<String, String> writes = new LinkedHashMap<>();
    for (Map.Entry<String, String> file : desired.files().entrySet()) {
      edits
          .update(file.getKey(), file.getValue())
          .ifPresent(next -> writes.put(file.getKey(), next));
      if (writes.containsKey(file.getKey())
          || !file.getValue().equals(generated.get(file.getKey()))) {
        desired.unitOf(file.getKey()).ifPresent(restarts::add);
      }
    }
    return writes;
  }

  private boolean changesKeys(HostSetupSettings settings) {
    return previous
        .flatMap(state -> state.settings().cluster())
        .filter(old ->
            !old.keys().progress().equals(settings.cluster().orElseThrow().keys().progress()))
        .isPresent();
  }

  /** Saves new keys before any file has them, so that the run after a crash continues with them. */
  private void recordKeys(HostSetupSettings settings, Set<String> restarts) throws IOException {
    SetupState state = previous.orElseThrow();
    ClusterDefinition cluster =
        state.settings().cluster().orElseThrow().with(settings.cluster().orElseThrow().keys());
    if (!dryRun) {
      new SetupState(
              state.settings().with(cluster, settings.identity()),
              generated,
              state.units(),
              List.copyOf(restarts))
          .save(host);
    }
  }

  private void publishMovedHosts() throws IOException {
    if (SetupFileRefresher.publishMovedHosts(host, dryRun)) {
      boolean exists = Files.exists(host.path(MovedHosts.HOST_FILE));
      steps.accept(new Step(exists ? "write" : "delete", MovedHosts.PUBLIC_FILE));
    }
  }

  /** Frees the directory and the unit of a dead pool for its successor. Its disk is not changed. */
  private void release(HostPools.Entry dead) throws IOException {
    steps.accept(new Step("replace", dead.directory()));
    if (dryRun || dead.disk().isEmpty()) {
      return;
    }
    PoolRemounter.forget(host, dead);
    new PoolMounter(host, dead).detach();
    if (host.runsSystemd()) {
      // This also removes the link by which the return of the old disk would start the unit.
      systemctl("disable", "--now", dead.mountUnit().orElseThrow());
    }
  }

  /**
   * Unmounts the pools whose file systems have shut down. Until then, their disks can be neither
   * mounted again nor replaced under the same device name.
   */
  void unmountFailedPools() throws IOException {
    for (HostPools.Entry pool : previousPools.entries()) {
      var mounter = new PoolMounter(host, pool);
      if (pool.disk().isPresent() && PoolPreparer.holdsInTime(mounter::hasShutDown)) {
        steps.accept(new Step("unmount", pool.directory()));
        try {
          if (!dryRun) {
            new PoolRemounter(host, pool).unmountAfterShutdown(Env.system().wallClock().instant());
          }
        } catch (IOException _) {
          steps.accept(new Step(Step.BUSY, pool.directory()));
        }
      }
    }
  }

  private static boolean isMount(String unit) {
    return unit.endsWith(".mount");
  }

  private static boolean hasUnitFile(Set<String> files) {
    return files.stream().anyMatch(file -> file.startsWith(HostConfigFileGenerator.UNIT_DIRECTORY));
  }

  /**
   * Mounts the disk of a pool. The failure of an existing pool must not prevent its replacement.
   */
  private void mount(HostPools.Entry pool, boolean isNew) throws IOException {
    if (pool.disk().isPresent() && (isNew || PoolPreparer.hasDisk(pool))) {
      var mounter = new PoolMounter(host, pool);
      // The service of a replaced pool can mount the old disk until the units are reloaded.
      if (!dryRun && PoolPreparer.holdsInTime(mounter::showsPredecessor)) {
        steps.accept(new Step("unmount", pool.directory()));
        mounter.detach();
        mounter.unmount(); // systemd may not have noticed the detachment yet.
      }
      try {
        activate(pool.mountUnit().orElseThrow(), false, true);
        if (!dryRun) {
          PoolRemounter.forget(host, pool);
        }
      } catch (CommandException e) {
        if (isNew) {
          throw e;
        }
      }
    }
  }

  private void unmount(String unit) throws IOException {
    if (!dryRun) {
      boolean _ = host.systemd().tryRun("stop", TRIM_SERVICE); // A trim keeps the pool busy.
    }
    if (previous.orElseThrow().settings().cluster().isEmpty()) {
      // The node opens its pools itself. It is started again with its new settings.
      systemctl("stop", HostConfigFileGenerator.NODE_UNIT);
    }
    try {
      systemctl("disable", "--now", unit);
    } catch (IOException _) {
      // A file system that stays mounted harms nothing, and the services must start again.
    }
    if (!dryRun && host.systemd().isActive(unit)) {
      steps.accept(new Step(Step.BUSY, unit));
    }
  }

  /**
   * Disables all units and deletes the installed files that have not been edited manually. The
   * disks and the services' data are kept.
   */
  void uninstall() throws IOException {
    previousPools.entries().forEach(pools::retire);
    removeExcept(List.of(), Set.of());
    publishMovedHosts();
    if (!dryRun && host.runsSystemd()) {
      // systemd stops this unit too once no other unit needs it, but asynchronously.
      boolean _ = host.systemd().tryRun("stop", "mirrorctl-shutdown.service");
      if (!host.systemd().isActive("mirrorctl-attachments.service")) {
        boolean _ = host.systemd().tryRun("stop", "mirrorctl-trim.timer", TRIM_SERVICE);
      }
    }
    if (!dryRun) {
      SizeLimitedFileIo.delete(host.path(HostSystem.SETUP_STATE));
      SizeLimitedFileIo.delete(host.path(SetupState.POOLS));
    }
  }

  /**
   * Keeps a host that becomes a ZooKeeper server again from voting with the data of its earlier
   * membership. That data lacks whatever another host has acknowledged under the same ID since
   * then.
   */
  private void markEarlierZooKeeperData(String directory) throws IOException {
    var data = new ServerDataDirectory(host.path(directory), host.path(directory));
    if (data.hasJoined()) {
      steps.accept(new Step("outdate", directory));
      if (!dryRun) {
        data.markOutdated();
      }
    }
  }

  private void checkNoOtherNode() throws IOException {
    if (previous.isPresent() || !Files.isDirectory(host.path(ENABLED_UNITS))) {
      return;
    }
    try (DirectoryStream<Path> units =
        Files.newDirectoryStream(host.path(ENABLED_UNITS), "mirrorctl@*.service")) {
      Path unit = Iterables.getFirst(units, null);
      if (unit != null) {
        throw new CommandException(
            ExitCode.PROTECTED,
            "this host already has the manually configured node %1$s; either keep using it without setup, or first run systemctl disable --now %1$s"
                .formatted(unit.getFileName()));
      }
    }
  }

  private List<String> generatedTlsHosts() throws IOException {
    String text = generated.get(ClientTlsPolicy.HOST_FILE);
    return text == null ? List.of() : ClientTlsPolicy.parse(text).hosts();
  }

  /**
   * Writes all files and the setup state. If a write fails, this method restores the previous
   * versions of the files.
   */
  private void write(Map<String, String> files, SetupState state) throws IOException {
    Map<String, Optional<byte[]>> replaced = new HashMap<>();
    replaced.put(SetupState.POOLS, host.readBytes(SetupState.POOLS));
    try {
      if (previous.isEmpty()) {
        replaced.put(HostSystem.SETUP_STATE, Optional.empty());
        state.save(host); // After a crash, the next run must reuse the generated keys.
      }
      for (Map.Entry<String, String> file : files.entrySet()) {
        Optional<byte[]> old = host.readBytes(file.getKey());
        if (old.isEmpty() && file.getKey().equals(MovedHosts.HOST_FILE)) {
          // Clients that do not run as root need the addresses too.
          host.write(file.getKey(), file.getValue(), "rw-r--r--");
        } else if (old.isPresent() && OperatorEdits.syntaxOf(file.getKey()).isPresent()) {
          host.overwrite(file.getKey(), file.getValue().getBytes(UTF_8));
        } else {
          host.write(file.getKey(), file.getValue()); // Keys must be private.
        }
        replaced.put(file.getKey(), old);
      }
      state.save(host);
    } catch (IOException e) {
      for (Map.Entry<String, Optional<byte[]>> file : replaced.entrySet()) {
        if (file.getValue().isPresent()) {
          host.overwrite(file.getKey(), file.getValue().get());
        } else {
          SizeLimitedFileIo.delete(host.path(file.getKey()));
        }
      }
      throw e;
    }
  }

  private void removeExcept(List<String> units, Set<String> files) throws IOException {
    for (String unit : previous.map(SetupState::units).orElse(List.of()).reversed()) {
      if (!units.contains(unit) && host.runsSystemd()) {
        steps.accept(new Step("disable", unit));
        if (isMount(unit)) {
          unmount(unit);
        } else {
          systemctl("disable", "--now", unit);
        }
      }
    }
    Set<String> obsolete = Sets.difference(generated.keySet(), files);
    for (String file : obsolete) {
      Optional<String> current = host.read(file);
      if (current.isPresent()) {
        boolean edited = !current.get().equals(generated.get(file));
        steps.accept(new Step(edited ? "keep" : "delete", file));
        if (!edited && !dryRun) {
          SizeLimitedFileIo.delete(host.path(file));
        } else if (!dryRun && OperatorEdits.syntaxOf(file).isPresent()) {
          host.write(OperatorEdits.originalOf(file), requireNonNull(generated.get(file)));
        }
      }
    }
    if (hasUnitFile(obsolete) && host.runsSystemd()) {
      systemctl("daemon-reload");
    }
  }

  private void activate(String unit, boolean changed, boolean wait) throws IOException {
    activate(unit, changed, wait, "mirrorctl setup");
  }

  /**
   * Enables and starts a unit, or restarts it if its settings have changed.
   *
   * @param retry the command with which the operator continues after a failure
   */
  void activate(String unit, boolean changed, boolean wait, String retry) throws IOException {
    try {
      if (!host.systemd().isEnabled(unit)) {
        steps.accept(new Step("enable", unit));
        systemctl("enable", unit);
      }
      boolean active = host.systemd().isActive(unit);
      if (changed || !active) {
        steps.accept(new Step(active ? "restart" : "start", unit));
        String verb = changed ? "restart" : "start";
        systemctl(wait ? new String[] {verb, unit} : new String[] {verb, "--no-block", unit});
      }
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%1$s has not started: %2$s; find the reason with journalctl -u %1$s, and then run %3$s to continue"
              .formatted(unit, e.getMessage(), retry),
          e);
    }
  }

  /** Runs an action of systemctl, except in a dry run. */
  void systemctl(String... arguments) throws IOException {
    if (!dryRun) {
      host.systemd().runWithin(START_TIMEOUT, arguments);
    }
  }
}
