package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.common.collect.ImmutableMap;
import com.google.common.primitives.Longs;
import io.mirrorctl.cli.host.HostSystem;
import io.mirrorctl.cli.host.KubernetesSettings;
import io.mirrorctl.cli.setup.HostConfigInstaller.Step;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import io.mirrorctl.node.host.ExternalProgramRunner.ProgramFailedException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * Turns the CSI driver of a host on and off. All checks precede the first change. The rest of
 * {@code setup} does not know the driver's files and unit, and therefore keeps them.
 */
record KubernetesSetup(
    HostSystem host,
    HostConfigInstaller installer,
    boolean dryRun,
    Consumer<Step> steps,
    Consumer<String> notes) {
  static final String UNIT = "mirrorctl-csi.service";

  private static final String COMMAND = "/usr/bin/mirrorctl";
  private static final String CANDIDATE = "/run/mirrorctl-setup-kubernetes.json";

  /** This file exists while the running driver may have older settings than the stored ones. */
  private static final String RESTART_MARKER = "/run/mirrorctl-setup-kubernetes.restart";

  private static final int MAX_SOCKET_PATH_BYTES = 106;

  private static final String PIPE_LIMIT = "/proc/sys/fs/pipe-user-pages-soft";
  private static final String SYSCTL_FILE = "/etc/sysctl.d/60-mirrorctl-kubernetes.conf";

  /** This is enough for the kernel's default, and for 1024 pages for each of 200 devices. */
  private static final long PIPE_PAGES = 262_144;

  private static final String SYSCTL_TEXT =
      """
      # Written by mirrorctl setup --kubernetes. The pipes of attached volumes count towards the limit
      # of root, beyond which containers that run as root get only small pipes.
      fs.pipe-user-pages-soft = %d
      """
          .formatted(PIPE_PAGES);

  private static final String SCOPE_TEXT =
      """
      # Written by mirrorctl setup --kubernetes. Containers outlive their runtime. At shutdown, they
      # must stop after the kubelet, and before their volumes are detached.
      [Unit]
      After=mirrorctl-detach.service
      Before=kubelet.service k3s.service k3s-agent.service rke2-server.service rke2-agent.service
      Conflicts=shutdown.target
      Before=shutdown.target
      """;

  /** The drop-ins for the containers of containerd and CRI-O. */
  private static final Map<String, String> SCOPE_FILES =
      ImmutableMap.of(
          "/etc/systemd/system/cri-containerd-.scope.d/mirrorctl.conf", SCOPE_TEXT,
          "/etc/systemd/system/crio-.scope.d/mirrorctl.conf", SCOPE_TEXT);

  /** Starts the driver, or restarts it if its settings have changed, and returns a summary. */
  List<String> enable(
      KubernetesOptions options, Optional<SetupState> state, RunningServices services)
      throws IOException, InterruptedException {
    checkArgument(
        state.flatMap(own -> own.settings().cluster()).isPresent(),
        "--kubernetes requires a host that is in a cluster; first set it up with --cluster or --join");
    HostSetupSettings own = state.orElseThrow().settings();
    checkArgument(!own.witness(), "this host is a witness, which has no node to serve pods");
    Optional<KubernetesSettings> previous = stored();
    KubernetesSettings settings = plan(options, own, previous);
    // A token must be replaceable while a host is down.
    if (previous.isEmpty()) {
      new KubernetesClusterCheck(host, services).check(state.orElseThrow());
    }
    String text = VersionedJsonCodec.encode(settings);
    checkAccess(text);

    raisePipeLimit();
    if (host.runsSystemd()) {
      for (Map.Entry<String, String> file : SCOPE_FILES.entrySet()) {
        if (!Files.exists(host.path(file.getKey()))) {
          write(file.getKey(), file.getValue(), "rw-r--r--");
        }
      }
    }
    if (!previous.equals(Optional.of(settings))) {
      if (!dryRun) {
        host.write(RESTART_MARKER, "");
      }
      write(KubernetesSettings.FILE, text, "rw-------");
    }
    if (!host.runsSystemd()) {
      steps.accept(new Step("run", "mirrorctl csi-service run"));
      return List.of("systemd is not running. Have your init system run the command above.");
    }
    boolean changed =
        Files.exists(host.path(RESTART_MARKER)) || !previous.equals(Optional.of(settings));
    if (changed) {
      installer.systemctl("daemon-reload");
    }
    installer.activate(UNIT, changed, true, "mirrorctl setup --kubernetes");
    if (!dryRun) {
      Files.deleteIfExists(host.path(RESTART_MARKER));
    }
    return List.of(
        "The pods of %s can use volumes. Repeat this command on each other host."
            .formatted(settings.host()));
  }

  /** Returns the stored settings. Damaged ones count as missing, so that they can be replaced. */
  private Optional<KubernetesSettings> stored() {
    try {
      return Optional.of(KubernetesSettings.read(host.path(KubernetesSettings.FILE)));
    } catch (CommandException _) {
      return Optional.empty();
    }
  }

  private KubernetesSettings plan(
      KubernetesOptions options, HostSetupSettings own, Optional<KubernetesSettings> previous)
      throws IOException {
    checkArgument(
        options.tokenFile.isPresent() || previous.isPresent(),
        "--kubernetes requires --token-file FILE, with the token of the service account that /usr/share/mirrorctl/kubernetes.yaml creates");
    String token =
        options.tokenFile.isPresent()
            ? TokenFile.read(options.tokenFile.get())
            : previous.orElseThrow().token();
    Optional<String> chosen =
        absolute(options.kubeconfig).or(() -> previous.map(KubernetesSettings::kubeconfig));
    String file = chosen.isPresent() ? chosen.get() : Kubeconfig.find(host);
    Kubeconfig kubeconfig = Kubeconfig.read(host, file);
    String directory =
        absolute(options.kubeletDirectory)
            .or(() -> previous.map(KubernetesSettings::kubeletDirectory))
            .orElse("/var/lib/kubelet");
    var settings =
        new KubernetesSettings(
            own.cluster().orElseThrow().name(),
            own.name(),
            file,
            kubeconfig.server(),
            kubeconfig.certificateAuthority(),
            token,
            directory);
    checkArgument(
        Files.isDirectory(host.path(directory).resolve("plugins_registry")),
        "no kubelet has used %s, which lacks plugins_registry; start the kubelet, or specify its --root-dir with --kubelet-dir DIRECTORY",
        directory);
    checkArgument(
        settings.socket().toString().getBytes(UTF_8).length <= MAX_SOCKET_PATH_BYTES,
        "the path %s is too long for a socket; give --kubelet-dir a shorter link to the directory",
        settings.socket());
    return settings;
  }

  private static Optional<String> absolute(Optional<Path> path) {
    return path.map(given -> given.toAbsolutePath().normalize().toString());
  }

  /** Only the driver's program has a Kubernetes client. */
  private void checkAccess(String settings) throws IOException {
    host.write(CANDIDATE, settings);
    try {
      var _ = host.query(COMMAND, "csi-service", "check", host.path(CANDIDATE).toString());
    } catch (ProgramFailedException e) {
      String reason = e.output().lines().reduce("", (_, last) -> last);
      throw new CommandException(ExitCode.FAILED, reason.replaceFirst("^mirrorctl: ", ""), e);
    } finally {
      Files.deleteIfExists(host.path(CANDIDATE));
    }
  }

  /** Keeps a higher limit, and 0, which means none. */
  private void raisePipeLimit() throws IOException {
    Optional<Long> current = host.read(PIPE_LIMIT).map(text -> Longs.tryParse(text.strip()));
    if (current.filter(pages -> pages > 0 && pages < PIPE_PAGES).isEmpty()
        || Files.exists(host.path(SYSCTL_FILE))) {
      return;
    }
    write(SYSCTL_FILE, SYSCTL_TEXT, "rw-r--r--");
    try {
      if (!dryRun) {
        Files.writeString(host.path(PIPE_LIMIT), PIPE_PAGES + "\n");
      }
    } catch (IOException e) {
      notes.accept(
          "containers may get slow pipes, because a limit cannot be raised: %s; if this host is a container, set fs.pipe-user-pages-soft to %d on its machine"
              .formatted(CommandFailure.of(e).text(), PIPE_PAGES));
    }
  }

  private void write(String file, String text, String mode) throws IOException {
    steps.accept(new Step("write", file));
    if (!dryRun) {
      host.write(file, text, mode);
    }
  }

  /** Refuses a host whose kubelet still needs the driver to unmount a volume. */
  void checkDrained() throws IOException {
    Optional<KubernetesSettings> settings = stored();
    if (settings.isEmpty()) {
      return;
    }
    Path plugins =
        host.path(settings.get().kubeletDirectory()).resolve("plugins/kubernetes.io/csi");
    if (hasVolume(plugins.resolve(KubernetesSettings.DRIVER), "vol_data.json")
        || hasVolume(plugins.resolve("volumeDevices"), "data/vol_data.json")) {
      throw new CommandException(
          ExitCode.PROTECTED,
          "the kubelet of this host still uses volumes, according to its records in %s; first run kubectl drain. If the kubelet is gone for good, add --force"
              .formatted(plugins));
    }
  }

  /** Reads the kubelet's record of each volume in a directory, and touches no mount point. */
  private static boolean hasVolume(Path directory, String record) throws IOException {
    if (!Files.isDirectory(directory)) {
      return false;
    }
    try (Stream<Path> volumes = Files.list(directory)) {
      for (Path file : volumes.map(volume -> volume.resolve(record)).toList()) {
        if (Files.exists(file)
            && SizeLimitedFileIo.readText(file).contains('"' + KubernetesSettings.DRIVER + '"')) {
          return true;
        }
      }
    }
    return false;
  }

  /** Stops the driver, and deletes its token and its unedited files. */
  List<String> remove() throws IOException {
    if (!Files.exists(host.path(KubernetesSettings.FILE))) {
      return List.of();
    }
    if (host.runsSystemd()) {
      steps.accept(new Step("disable", UNIT));
      installer.systemctl("disable", "--now", UNIT);
    }
    for (Map.Entry<String, String> file : SCOPE_FILES.entrySet()) {
      deleteUnedited(file.getKey(), file.getValue());
    }
    deleteUnedited(SYSCTL_FILE, SYSCTL_TEXT);
    if (host.runsSystemd()) {
      installer.systemctl("daemon-reload");
    }
    delete(KubernetesSettings.FILE); // Until then, a repeated command continues the removal.
    return List.of("The CSI driver is removed from this host. The volumes are unchanged.");
  }

  private void deleteUnedited(String file, String generated) throws IOException {
    Optional<String> current = host.read(file);
    if (current.equals(Optional.of(generated))) {
      delete(file);
    } else if (current.isPresent()) {
      steps.accept(new Step("keep", file));
    }
  }

  private void delete(String file) throws IOException {
    steps.accept(new Step("delete", file));
    if (!dryRun) {
      SizeLimitedFileIo.delete(host.path(file));
    }
  }
}
