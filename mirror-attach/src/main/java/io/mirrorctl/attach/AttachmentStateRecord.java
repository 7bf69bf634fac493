package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.block.MountPoint;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import io.mirrorctl.node.daemon.SnapshotName;
import java.io.IOException;
import java.io.Reader;
import java.io.StringWriter;
import java.nio.file.AccessDeniedException;
import java.nio.file.Files;
import java.nio.file.NoSuchFileException;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import java.util.UUID;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * The recorded state of an array that is attached on this host. The attachment's process writes the
 * state to a file. The file remains if the process is killed.
 *
 * @param process the ID and start time of the supervisor, or {@link #NO_PROCESS} if the supervisor
 *     is the attach service. Earlier releases send signals to this process.
 * @param service the details of an attachment that the attach service holds
 * @param shared whether other hosts may attach the array at the same time
 * @param device the block device, or empty if the device has already been removed but some writes
 *     are not yet durable
 * @param binding the {@linkplain BlockDeviceBackend#binding binding} of the device
 * @param node the node that serves the array to this host; if there is no connection, the most
 *     recently used node
 * @param reason the reason for the reported state, or an empty string if there is no problem
 * @param reported the state that the process recorded last
 * @param since the time at which the reported state began
 */
public record AttachmentStateRecord(
    String name,
    String process,
    Optional<ServiceEntry> service,
    BlockDeviceBackend via,
    boolean shared,
    Optional<Path> device,
    String binding,
    String node,
    String reason,
    AttachmentStatus.State reported,
    Instant since) {
  /**
   * The part of the record that exists only for attachments of the {@link AttachmentService}.
   *
   * @param process the ID and start time of the service's supervisor
   * @param client the client ID, which identifies the attachment across restarts of the supervisor
   */
  public record ServiceEntry(String process, UUID client, AttachmentOwner owner) {}

  /** A process identity that no process has. */
  static final String NO_PROCESS = "0@0";

  /** The name of the file in which the supervisor keeps the settings of the worker. */
  static final String CONFIG_FILE = "config";

  private static final String DEFAULT_RUNTIME_DIRECTORY = "/run/mirrorctl";

  /**
   * The directory for runtime files. The systemd variable RUNTIME_DIRECTORY is ignored, because it
   * names the directory of whichever service runs the command.
   */
  public static final Path RUNTIME_DIRECTORY =
      Path.of(
          System.getenv().getOrDefault("MIRRORCTL_RUNTIME_DIRECTORY", DEFAULT_RUNTIME_DIRECTORY));

  /**
   * The parent of a directory for each volume that this host holds for pods. Supervisors of release
   * 0.6 do not look here.
   */
  public static final Path PODS_DIRECTORY = RUNTIME_DIRECTORY.resolve("pods");

  private static final Path ATTACHMENTS_DIRECTORY = RUNTIME_DIRECTORY.resolve("attach");

  /**
   * The directory of the attach service. systemd keeps it for as long as it keeps the service's
   * descriptors, which includes the time during which the supervisor restarts.
   */
  static final Path SERVICE_DIRECTORY = Path.of(RUNTIME_DIRECTORY + "-attachments");

  private static final String STATE_FILE = "state";
  private static final Duration FAILOVER_TIMEOUT = Duration.ofSeconds(15);
  private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

  /**
   * Throws an exception unless the user is root. Only root can create block devices and list the
   * existing attachments.
   */
  public static void requireRoot() throws CommandException {
    if (!"root".equals(System.getProperty("user.name"))) {
      throw new CommandException(
          ExitCode.FAILED, "only root can attach arrays; run this as root, for example with sudo");
    }
  }

  static boolean usesDefaultDirectory() {
    return RUNTIME_DIRECTORY.equals(Path.of(DEFAULT_RUNTIME_DIRECTORY));
  }

  static Path createDirectory(String name) throws IOException {
    Path directory = directory(name);
    PrivateFiles.createDirectories(directory);
    return directory;
  }

  /** Returns the directory that holds an attachment's files. */
  static Path directory(String name) {
    return ATTACHMENTS_DIRECTORY.resolve(name);
  }

  /**
   * Returns the symbolic link that points to the device while the device exists, for use in {@code
   * fstab}.
   */
  static Path link(String name) {
    return directory(name).resolve("device");
  }

  /** Returns all arrays that are attached on this host, sorted by name. */
  public static List<AttachmentStateRecord> all() throws IOException {
    List<AttachmentStateRecord> all = new ArrayList<>();
    for (String name : names()) {
      find(name).ifPresent(all::add);
    }
    return all;
  }

  /** Returns the same as {@link #all}, or an empty list for users other than root. */
  static List<AttachmentStateRecord> allReadable() throws IOException {
    List<AttachmentStateRecord> all = new ArrayList<>();
    try {
      for (String name : names()) {
        try {
          find(name).ifPresent(all::add);
        } catch (NoSuchFileException e) {
          // The array has been detached.
        }
      }
    } catch (AccessDeniedException e) {
      return List.of();
    }
    return List.copyOf(all);
  }

  /**
   * Returns the names of the arrays that are currently attached, or were previously attached, on
   * this host.
   */
  static List<String> names() throws IOException {
    if (!Files.isDirectory(ATTACHMENTS_DIRECTORY)) {
      return List.of();
    }
    try (Stream<Path> directories = Files.list(ATTACHMENTS_DIRECTORY)) {
      return directories.map(path -> path.getFileName().toString()).sorted().toList();
    }
  }

  /** Returns the array with the given name, if it is attached. */
  public static Optional<AttachmentStateRecord> find(String name) throws IOException {
    Path file = directory(name).resolve(STATE_FILE);
    if (!Files.exists(file)) {
      return Optional.empty();
    }
    var state = new Properties();
    try (Reader reader = Files.newBufferedReader(file)) {
      state.load(reader);
    } catch (NoSuchFileException e) {
      return Optional.empty(); // The array has just been detached.
    }
    if (!state.containsKey("binding")) {
      state.setProperty("state", AttachmentStatus.State.FAILED.name());
      state.setProperty(
          "trouble",
          "its state is unknown, because release 0.5 or older has attached it; unmount it, and end its supervisor with kill");
    }
    return Optional.of(
        new AttachmentStateRecord(
                name,
                state.getProperty("process"),
                Optional.ofNullable(state.getProperty("service"))
                    .map(process ->
                        new ServiceEntry(
                            process,
                            UUID.fromString(state.getProperty("client")),
                            AttachmentOwner.valueOf(state.getProperty("owner")))),
                BlockDeviceBackend.valueOf(state.getProperty("via")),
                Boolean.parseBoolean(state.getProperty("shared")),
                Optional.of(state.getProperty("device"))
                    .filter(path -> !path.isEmpty())
                    .map(Path::of),
                state.getProperty("binding", ""),
                state.getProperty("node"),
                state.getProperty("trouble"),
                reportedState(state),
                state.containsKey("since")
                    ? Instant.ofEpochMilli(Long.parseLong(state.getProperty("since")))
                    : lastChange(name))
            .withoutLostDevice());
  }

  private static AttachmentStatus.State reportedState(Properties file) {
    for (AttachmentStatus.State state : AttachmentStatus.State.values()) {
      if (state.name().equals(file.getProperty("state"))) {
        return state;
      }
    }
    // Earlier releases record only the reason.
    String reason = file.getProperty("trouble");
    if (reason.isEmpty()) {
      return AttachmentStatus.State.SERVING;
    }
    return reason.contains(ExclusiveClientAttachLock.PERMANENT_REFUSAL)
        ? AttachmentStatus.State.FAILED
        : AttachmentStatus.State.WAITING_FOR_NODE;
  }

  /**
   * Returns a copy of this record. The copy omits the block device if another program has
   * disconnected it. After a disconnect, the kernel may have given the same device to another
   * program.
   */
  AttachmentStateRecord withoutLostDevice() {
    Optional<Path> owned =
        device.filter(path -> !binding.isEmpty() && binding.equals(via.binding(path)));
    return new AttachmentStateRecord(
        name, process, service, via, shared, owned, binding, node, reason, reported, since);
  }

  /** Returns a copy of this record for an attachment that the attach service no longer holds. */
  AttachmentStateRecord withoutService() {
    return new AttachmentStateRecord(
        name,
        process,
        Optional.empty(),
        via,
        shared,
        device,
        binding,
        node,
        reason,
        reported,
        since);
  }

  /** Returns whether the device shows a snapshot, so that its writes need not be kept. */
  public boolean isSnapshot() {
    return SnapshotName.isSnapshot(name);
  }

  /** Returns whether an array is attached, and its requests are being served. */
  public static boolean isServing(String name) throws IOException {
    return find(name).filter(attachment -> attachment.state().isServing()).isPresent();
  }

  /**
   * Returns whether the attached array is known to have another UUID than the given one, which is
   * in the format of md.
   */
  public boolean isOtherArrayThan(String uuid) {
    return config().flatMap(WorkerConfig::arrayUuid).filter(own -> !own.equals(uuid)).isPresent();
  }

  /** Returns the settings of the attachment's worker, if they can be read. */
  Optional<WorkerConfig> config() {
    try {
      return Optional.of(
          WorkerConfig.decode(Files.readString(directory(name).resolve(CONFIG_FILE))));
    } catch (IOException e) {
      return Optional.empty(); // Not every supervisor of an earlier release writes the file.
    }
  }

  static boolean exists(String name) {
    return Files.exists(directory(name).resolve(STATE_FILE));
  }

  void save() throws IOException {
    var state = new Properties();
    state.setProperty("process", process);
    service.ifPresent(entry -> {
      state.setProperty("service", entry.process());
      state.setProperty("client", entry.client().toString());
      state.setProperty("owner", entry.owner().name());
    });
    state.setProperty("via", via.name());
    state.setProperty("shared", Boolean.toString(shared));
    state.setProperty("device", device.map(Path::toString).orElse(""));
    state.setProperty("binding", binding);
    state.setProperty("node", node);
    state.setProperty("trouble", reason);
    state.setProperty("state", reported.name());
    state.setProperty("since", Long.toString(since.toEpochMilli()));
    var text = new StringWriter();
    state.store(text, null);
    Path file = directory(name).resolve(STATE_FILE);
    Path temporary = file.resolveSibling(STATE_FILE + ".new");
    PrivateFiles.writeString(temporary, text.toString());
    Files.move(temporary, file, StandardCopyOption.ATOMIC_MOVE);
  }

  /**
   * Returns a string that distinguishes a process from other processes with the same ID. The string
   * contains the process's start time, measured from the host's boot. A wall-clock start time is
   * not used, because it would change when the host's clock is set.
   */
  static String processIdentity(long pid) {
    String fields;
    try {
      fields = Files.readString(Path.of("/proc", Long.toString(pid), "stat"), ISO_8859_1);
    } catch (IOException e) {
      return ""; // The process has exited.
    }
    String afterName = fields.substring(fields.lastIndexOf(')') + 2);
    return pid + "@" + afterName.split(" ", 21)[19];
  }

  /** Returns the process that serves this attachment and no other, if it is running. */
  Optional<ProcessHandle> supervisorProcess() {
    return running(process);
  }

  /** Returns the supervisor of the attach service, if it holds this attachment and is running. */
  Optional<ProcessHandle> serviceProcess() {
    return service.flatMap(entry -> running(entry.process()));
  }

  static Optional<ProcessHandle> running(String process) {
    return ProcessHandle.of(Long.parseLong(process.substring(0, process.indexOf('@'))))
        .filter(handle -> handle.isAlive() && processIdentity(handle.pid()).equals(process));
  }

  /**
   * Tries to acquire the attachment's lock. Only the holder of this lock may create and remove the
   * array's device and files on this host.
   */
  static Optional<LockFile> tryLock(String name) throws IOException {
    return LockFile.tryAcquire(directory(name).resolve("attachment"));
  }

  /** Returns whether the device can be used, because its supervisor is running or restarting. */
  boolean isServed() {
    return service.isPresent()
        ? Files.isDirectory(SERVICE_DIRECTORY)
        : supervisorProcess().isPresent();
  }

  /** Returns whether requests are served, either now or after a wait. */
  boolean isAlive() {
    return isServed() && reported != AttachmentStatus.State.FAILED;
  }

  private boolean isSupervisorRestarting() {
    return service.filter(entry -> running(entry.process()).isEmpty()).isPresent();
  }

  private String detail() {
    return isServed() && isSupervisorRestarting()
        ? "the supervisor process has exited and is being restarted; see journalctl -u "
            + AttachmentService.UNIT
        : reason;
  }

  private static Instant lastChange(String name) throws IOException {
    return Files.getLastModifiedTime(directory(name).resolve(STATE_FILE)).toInstant();
  }

  AttachmentStatus.State state() {
    if (!isServed()) {
      return AttachmentStatus.State.DEAD;
    }
    if (isSupervisorRestarting()) {
      return AttachmentStatus.State.RESTARTING;
    }
    return device.isEmpty() && reported.isServing() ? AttachmentStatus.State.DETACHING : reported;
  }

  /** Returns the state as {@code attach --list} prints it. */
  public String stateText() {
    return switch (state()) {
      case SERVING -> "ok";
      case RELOAD_FAILED -> "ok, but " + reason;
      case WAITING_FOR_NODE, WAITING_FOR_SPACE, RESTARTING -> "waits: " + detail();
      case FAILED -> "fails: " + reason;
      case DETACHING -> "is being detached";
      case DEAD -> "its process has exited; detach it";
    };
  }

  /** Returns the directories at which the device is mounted. */
  public List<Path> mounts() throws IOException {
    return mountPoints().stream().map(MountPoint::path).toList();
  }

  private List<MountPoint> mountPoints() throws IOException {
    return device.isPresent() ? BlockDeviceBackend.mounts(device.get()) : List.of();
  }

  /**
   * Thaws and unmounts all file systems on the device.
   *
   * @param notes receives a message for each file system that was frozen
   * @throws CommandException if a process is using a file system on the device, or the device
   *     itself
   */
  void unmount(Consumer<String> notes, Env env) throws IOException {
    Optional<Path> owned = withoutLostDevice().device;
    if (owned.isPresent()) {
      new DeviceUnmounter(name, owned.get(), notes).unmount(env);
    }
  }

  /** Flushes the kernel's cached data for the device to durable storage. */
  void sync() throws IOException {
    if (device.isPresent() && !isSnapshot()) {
      DeviceSyncer.sync(device.get());
    }
  }

  /**
   * Removes the device.
   *
   * @param force whether to remove the device even if it is in use, in which case the programs that
   *     use it receive I/O errors from then on
   */
  void disconnect(boolean force, Env env) throws IOException {
    via.disconnect(directory(name), withoutLostDevice().device, force, env);
  }

  /** Deletes all files of the attachment except the locks and the log. */
  void deleteFiles() throws IOException {
    for (String file :
        List.of(
            "device",
            "disk",
            DeviceUnmounter.THAW_DIRECTORY,
            "nbd-client.pid", // Supervisors of release 0.6 write this file.
            WritebackRequestSocket.NAME,
            WorkerProcess.SOCKET,
            FileSystemProbe.FILE,
            RequestedMounts.FILE,
            STATE_FILE, // A record without its configuration would be taken for a failed device.
            CONFIG_FILE)) {
      Files.deleteIfExists(directory(name).resolve(file));
    }
  }

  /**
   * A check that reports why the requests of an array are currently stalled. The result is empty if
   * no requests are stalled.
   */
  interface StallCheck {
    Optional<AttachmentStatus> check() throws IOException;
  }

  /**
   * Waits until the array's requests are being served.
   *
   * @throws CommandException if the requests remain stalled for longer than a failover takes
   */
  static void awaitNode(String name, StallCheck stallCheck, Env env)
      throws IOException, InterruptedException {
    long deadline = env.millis() + FAILOVER_TIMEOUT.toMillis();
    while (true) {
      Optional<AttachmentStatus> stall = stallCheck.check();
      if (stall.isEmpty()) {
        return;
      }
      if (env.millis() > deadline) {
        String obstacle = stall.get().detail();
        if (stall.get().state() == AttachmentStatus.State.WAITING_FOR_NODE) {
          obstacle =
              "its requests wait for a node (%s); %s, or assemble the array on one (mirrorctl assemble %s DISK...; for a volume, omit the disks)"
                  .formatted(obstacle, stall.get().remedy(), name);
        }
        throw new CommandException(
            ExitCode.PROTECTED,
            "%s: %s. If you detach the array with --force, all data that has not reached the array is lost"
                .formatted(name, obstacle));
      }
      env.sleep(POLL_INTERVAL);
    }
  }

  /** Returns the state and its reason. */
  public AttachmentStatus status() {
    return new AttachmentStatus(name, state(), since, detail());
  }

  /**
   * Unmounts and detaches the array.
   *
   * @param force whether to detach even if the nodes do not respond or the device is in use, in
   *     which case unwritten data is lost
   * @param notes receives the reason for a long wait, and reports of thawed file systems
   * @throws CommandException if the array is still attached, or if not all data was written; the
   *     message says which
   */
  public void detach(boolean force, Consumer<String> notes, Env env)
      throws IOException, InterruptedException {
    new AttachmentDetacher(this, notes, env).detach(force);
  }

  /** Fails all current and future requests of the device. */
  void abort(Env env) throws IOException {
    via.abort(directory(name), withoutLostDevice().device, env);
  }
}
