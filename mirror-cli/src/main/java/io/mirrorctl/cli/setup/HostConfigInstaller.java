package io.mirrorctl.cli.setup;

import static java.util.stream.Collectors.joining;

import com.google.common.base.Splitter;
import com.google.common.collect.Iterables;
import com.google.common.collect.ObjectArrays;
import com.google.common.collect.Sets;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.dlm.zookeeper.ServerDataDirectory;
import io.mirrorctl.nbd.ClientTlsPolicy;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.DirectoryStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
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
  private static final String START_TIMEOUT = "5m";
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
    checkNoOtherNode();
    var desired = new HostConfigFileGenerator(settings, generatedTlsHosts());
    Map<String, String> writes = new LinkedHashMap<>();
    Set<String> restarts =
        new TreeSet<>(previous.map(SetupState::pendingRestarts).orElse(List.of()));
    for (Map.Entry<String, String> file : desired.files().entrySet()) {
      if (needsWrite(file.getKey(), file.getValue(), settings)) {
        writes.put(file.getKey(), file.getValue());
      }
      if (writes.containsKey(file.getKey())
          || !file.getValue().equals(generated.get(file.getKey()))) {
        desired.unitOf(file.getKey()).ifPresent(restarts::add);
      }
    }
    List<HostPools.Entry> added = settings.pools().notIn(previousPools);
    for (HostPools.Entry pool : added) {
      pools.create(pool, settings);
    }
    previousPools.notIn(settings.pools()).forEach(pools::retire);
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
    }
    writes.keySet().forEach(file -> steps.accept(new Step("write", file)));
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
      pools.adopt(pool, settings);
    }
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
      try {
        activate(pool.mountUnit().orElseThrow(), false, true);
      } catch (CommandException e) {
        if (isNew) {
          throw e;
        }
      }
    }
  }

  private void unmount(String unit) throws IOException {
    if (previous.orElseThrow().settings().cluster().isEmpty()) {
      // The node opens its pools itself. It is started again with its new settings.
      systemctl("stop", HostConfigFileGenerator.NODE_UNIT);
    }
    try {
      systemctl("disable", "--now", unit);
    } catch (IOException _) {
      // A file system that stays mounted harms nothing, and the services must start again.
    }
    if (!dryRun && host.succeeds("systemctl", "is-active", unit)) {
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
    if (!dryRun && host.runsSystemd()) {
      // systemd stops this unit too once no other unit needs it, but asynchronously.
      boolean _ = host.succeeds("systemctl", "stop", "mirrorctl-shutdown.service");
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

  private boolean needsWrite(String file, String text, HostSetupSettings settings)
      throws IOException {
    Optional<String> current = host.read(file);
    if (current.isEmpty()) {
      return true;
    }
    if (current.get().equals(text)) {
      return false;
    }
    if (current.get().equals(generated.get(file)) || isCopyOfClusterFile(file, settings)) {
      return true;
    }
    if (!generated.containsKey(file)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s exists and was not written by setup; move it away, and repeat this command"
              .formatted(file));
    }
    // The host's key changes only in its encoding, and a refusal would print the key.
    if (!file.equals(HostConfigFileGenerator.IDENTITY)) {
      checkEditsIncludeChange(file, generated.get(file), text, current.get());
    }
    steps.accept(new Step("keep", file));
    return false;
  }

  /**
   * Returns whether the file is a copy of the cluster file and is therefore safe to overwrite. The
   * operator might have saved the {@code --join} file at the same path that setup writes to.
   */
  private boolean isCopyOfClusterFile(String file, HostSetupSettings settings) throws IOException {
    Optional<ClusterDefinition> cluster = settings.cluster().filter(own -> own.file().equals(file));
    if (cluster.isEmpty()) {
      return false;
    }
    ClusterDefinition copy = ClusterDefinition.read(host.path(file));
    if (!copy.authority().equals(cluster.get().authority())) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s belongs to another cluster; join it with --join, or move the file away"
              .formatted(file));
    }
    if (copy.revision() > cluster.get().revision()) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the host list in %1$s is newer than the one that this host uses; to apply it, add --join %1$s"
              .formatted(file));
    }
    if (!cluster.get().supersedes(copy)) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "%s was edited, but no service reads it; move it away, and change the hosts with --hosts"
              .formatted(file));
    }
    return true;
  }

  /**
   * Checks that a manually edited file already contains the change that setup would make. The check
   * compares values instead of lines, because the operator may have extended a list such as {@code
   * allow}.
   */
  private static void checkEditsIncludeChange(
      String file, String before, String after, String edited) throws CommandException {
    Set<String> present = words(edited);
    if (present.containsAll(Sets.difference(words(after), words(before)))
        && Collections.disjoint(present, Sets.difference(words(before), words(after)))) {
      return;
    }
    String removed = linesOnlyIn(before, after);
    String added = linesOnlyIn(after, before);
    throw new CommandException(
        ExitCode.PROTECTED,
        "%s was edited manually, so setup has made no changes; in that file, %s, and repeat this command"
            .formatted(
                file,
                removed.isEmpty()
                    ? "add '%s'".formatted(added)
                    : "replace '%s' with '%s'".formatted(removed, added)));
  }

  private static Set<String> words(String text) {
    return Set.copyOf(
        Splitter.onPattern("[\\s,=\"'\\[\\]\\\\]")
            .omitEmptyStrings()
            .splitToList(text.replaceAll("(?m)(^|\\s)#.*", "")));
  }

  private static String linesOnlyIn(String text, String other) {
    return text.lines()
        .filter(line -> other.lines().noneMatch(line::equals))
        .collect(joining("' and '"));
  }

  /**
   * Writes all files and the setup state. If a write fails, this method restores the previous
   * versions of the files.
   */
  private void write(Map<String, String> files, SetupState state) throws IOException {
    Map<String, Optional<String>> replaced = new HashMap<>();
    replaced.put(SetupState.POOLS, host.read(SetupState.POOLS));
    try {
      if (previous.isEmpty()) {
        replaced.put(HostSystem.SETUP_STATE, Optional.empty());
        state.save(host); // After a crash, the next run must reuse the generated keys.
      }
      for (Map.Entry<String, String> file : files.entrySet()) {
        Optional<String> old = host.read(file.getKey());
        host.write(file.getKey(), file.getValue());
        replaced.put(file.getKey(), old);
      }
      state.save(host);
    } catch (IOException e) {
      for (Map.Entry<String, Optional<String>> file : replaced.entrySet()) {
        if (file.getValue().isPresent()) {
          host.write(file.getKey(), file.getValue().get());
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
        }
      }
    }
    if (hasUnitFile(obsolete) && host.runsSystemd()) {
      systemctl("daemon-reload");
    }
  }

  private void activate(String unit, boolean changed, boolean wait) throws IOException {
    try {
      if (!host.succeeds("systemctl", "is-enabled", unit)) {
        steps.accept(new Step("enable", unit));
        systemctl("enable", unit);
      }
      boolean active = host.succeeds("systemctl", "is-active", unit);
      if (changed || !active) {
        steps.accept(new Step(active ? "restart" : "start", unit));
        String verb = changed ? "restart" : "start";
        systemctl(wait ? new String[] {verb, unit} : new String[] {verb, "--no-block", unit});
      }
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.FAILED,
          "%1$s has not started: %2$s; find the reason with journalctl -u %1$s, and then run mirrorctl setup to continue"
              .formatted(unit, e.getMessage()),
          e);
    }
  }

  private void systemctl(String... arguments) throws IOException {
    if (!dryRun) {
      host.run(
          ObjectArrays.concat(
              new String[] {"timeout", "--verbose", START_TIMEOUT, "systemctl"},
              arguments,
              String.class));
    }
  }
}
