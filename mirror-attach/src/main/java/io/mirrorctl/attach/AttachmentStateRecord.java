package io.mirrorctl.attach;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.io.Reader;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import java.util.function.Consumer;
import java.util.stream.Stream;

/**
 * The recorded state of an array that is attached on this host. The attachment's process writes the
 * state to a file. The file remains if the process is killed.
 *
 * @param process the ID and start time of the process
 * @param device the block device, or empty if the device has already been removed but some writes
 *     are not yet durable
 * @param binding the {@linkplain BlockDeviceBackend#binding binding} of the device, or an empty
 *     string if an earlier release wrote the record
 * @param node the node that serves the array to this host; if there is no connection, the most
 *     recently used node
 * @param reason the reason for the reported state, or an empty string if there is no problem
 * @param reported the state that the process recorded last
 * @param since the time at which the reported state began
 */
public record AttachmentStateRecord(
    String name,
    String process,
    BlockDeviceBackend via,
    Optional<Path> device,
    String binding,
    String node,
    String reason,
    AttachmentStatus.State reported,
    Instant since) {
  /**
   * The directory that holds the files of all attachments. The systemd variable RUNTIME_DIRECTORY
   * is ignored, because it names the directory of whichever service runs the command.
   */
  private static final Path ATTACHMENTS_DIRECTORY =
      Path.of(System.getenv().getOrDefault("MIRRORCTL_RUNTIME_DIRECTORY", "/run/mirrorctl"))
          .resolve("attach");

  private static final String STATE_FILE = "state";
  private static final Duration FAILOVER_TIMEOUT = Duration.ofSeconds(15);
  private static final Duration EXIT_TIMEOUT = Duration.ofSeconds(5);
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
    }
    return Optional.of(
        new AttachmentStateRecord(
                name,
                state.getProperty("process"),
                BlockDeviceBackend.valueOf(state.getProperty("via")),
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
    String current = device.map(via::binding).orElse("");
    Optional<Path> owned =
        device.filter(path ->
            binding.isEmpty()
                ? via.ownsWithoutBinding(directory(name), path, isServed())
                : binding.equals(current));
    return new AttachmentStateRecord(
        name,
        process,
        via,
        owned,
        owned.isPresent() ? current : binding,
        node,
        reason,
        reported,
        since);
  }

  void save() throws IOException {
    var state = new Properties();
    state.setProperty("process", process);
    state.setProperty("via", via.name());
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
    Files.writeString(temporary, text.toString());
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

  /** Returns the process that serves the attachment, if it is running. */
  Optional<ProcessHandle> supervisorProcess() {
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

  /** Returns whether the attachment's process is running, so that the device can be used. */
  boolean isServed() {
    return supervisorProcess().isPresent();
  }

  private static Instant lastChange(String name) throws IOException {
    return Files.getLastModifiedTime(directory(name).resolve(STATE_FILE)).toInstant();
  }

  AttachmentStatus.State state() {
    if (!isServed()) {
      return AttachmentStatus.State.DEAD;
    }
    return device.isEmpty() && reported.isServing() ? AttachmentStatus.State.DETACHING : reported;
  }

  /** Returns the state as {@code attach --list} prints it. */
  public String stateText() {
    return switch (state()) {
      case SERVING -> "ok";
      case RELOAD_FAILED -> "ok, but " + reason;
      case WAITING_FOR_NODE, WAITING_FOR_SPACE, RESTARTING -> "waits: " + reason;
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
    return device.isPresent() ? MountPoint.of(device.get()) : List.of();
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

  /**
   * Flushes the kernel's cached data for the device to durable storage. The sync runs in child
   * processes. This process must not run the sync itself, because a process that is blocked on the
   * device that it serves cannot be killed.
   */
  void sync() throws IOException {
    if (device.isEmpty()) {
      return;
    }
    List<Path> mounts = mounts();
    List<Path> parts = BlockDeviceBackend.withPartitions(device.get());
    if (mounts.isEmpty()
        ? DeviceUnmounter.exclusiveClaim(device.get()).isPresent()
        : parts.size() > 1) {
      // A file system may be hidden behind LVM or dm-crypt, or in another mount namespace.
      ExternalProgramRunner.run("sync");
    }
    for (Path mount : mounts) {
      ExternalProgramRunner.run("sync", "-f", mount.toString());
    }
    for (Path part : parts) {
      ExternalProgramRunner.run("sync", part.toString());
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

  /** Deletes all files of the attachment except the lock and the log. */
  void deleteFiles() throws IOException {
    for (String file :
        List.of(
            "device",
            "disk",
            "nbdfuse.log",
            DeviceUnmounter.THAW_DIRECTORY,
            BlockDeviceBackend.LEGACY_SOCKET,
            BlockDeviceBackend.CLIENT_PID_FILE,
            WritebackRequestSocket.NAME,
            WorkerProcess.SOCKET,
            STATE_FILE)) {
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
              "its requests wait for a node (%s); start a node, or assemble the array on one (mirrorctl assemble %s DISK...)"
                  .formatted(obstacle, name);
        }
        throw new CommandException(
            ExitCode.PROTECTED,
            "%s: %s. If you detach the array with --force, all data that has not reached the array is lost"
                .formatted(name, obstacle));
      }
      env.sleep(POLL_INTERVAL);
    }
  }

  AttachmentStatus status() {
    return new AttachmentStatus(name, state(), since, reason);
  }

  /**
   * Waits for the attachment's process to exit. That process keeps running as long as the device is
   * in use.
   */
  private void awaitExit(ProcessHandle process, Consumer<String> notes)
      throws IOException, InterruptedException {
    String lastReported = "";
    while (!Await.completesWithin(process.onExit(), EXIT_TIMEOUT)) {
      Optional<Path> used = find(name).flatMap(AttachmentStateRecord::device);
      String obstacle =
          used.isPresent() ? OpenFileProcessFinder.busyReason(used.get()).orElse("") : "";
      if (!obstacle.isEmpty() && !obstacle.equals(lastReported)) {
        notes.accept("waiting, because " + obstacle);
        lastReported = obstacle;
      }
    }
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
    Optional<ProcessHandle> supervisor = supervisorProcess();
    if (supervisor.isEmpty()) {
      tryLock(name).orElseThrow(this::ownedByUnknownProcess).close();
    }
    if (!force) {
      if (supervisor.isPresent()) {
        awaitNode(
            name,
            () ->
                find(name)
                    .filter(now -> !now.reported.isServing())
                    .map(AttachmentStateRecord::status),
            env);
      }
      if (device.isPresent()) {
        new DeviceUnmounter(name, device.get(), notes).checkUnused();
      }
      unmount(notes, env);
      supervisor.ifPresent(ProcessHandle::destroy);
    } else if (supervisor.isPresent()) {
      WorkerProcess.kill(supervisor.get());
      if (!Await.completesWithin(supervisor.get().onExit(), EXIT_TIMEOUT)) {
        abort(env);
      }
    }
    if (supervisor.isPresent()) {
      awaitExit(supervisor.get(), notes);
    }
    Optional<LockFile> lock = tryLock(name);
    if (lock.isPresent()) { // If another process holds the lock, the array is being attached again.
      try (var _ = lock.get()) {
        Optional<AttachmentStateRecord> leftover =
            find(name).map(found -> found.process.equals(process) ? withoutLostDevice() : found);
        if (leftover
            .isPresent()) { // The attachment's process was killed, either just now or earlier.
          if (force) {
            leftover.get().abort(env);
          }
          Optional<Path> disk = leftover.get().withoutLostDevice().device;
          if (disk.isPresent()) {
            new DeviceUnmounter(name, disk.get(), notes).unmountLazily();
          }
          leftover.get().disconnect(force, env);
          deleteFiles();
          if (supervisor.isPresent() && !force) {
            throw new CommandException(
                ExitCode.FAILED,
                "%s: the array is detached, but its last writes may have been lost; check the file system, and see %s"
                    .formatted(name, directory(name).resolve("log")));
          }
        }
      }
    }
  }

  private void abort(Env env) throws IOException {
    via.abort(directory(name), withoutLostDevice().device, env);
  }

  private CommandException ownedByUnknownProcess() {
    return new CommandException(
        ExitCode.FAILED,
        name
            + ": the array is being attached again, or its process runs in another container;"
            + " try again, or detach the array in that container");
  }
}
