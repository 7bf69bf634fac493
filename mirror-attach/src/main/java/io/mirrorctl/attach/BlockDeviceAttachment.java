package io.mirrorctl.attach;

import static java.util.Objects.requireNonNull;

import io.mirrorctl.attach.worker.AttachedDeviceGeometry;
import io.mirrorctl.attach.worker.NativeFileDescriptor;
import io.mirrorctl.attach.worker.RequestLog;
import io.mirrorctl.attach.worker.UsableNodeFinder;
import io.mirrorctl.attach.worker.WorkerConfig;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LockFile;
import io.mirrorctl.core.block.ShellQuoter;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.NbdClientTls;
import io.mirrorctl.nbd.NbdUri;
import io.mirrorctl.nbd.client.NbdDevice;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.lang.System.Logger.Level;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.Future;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;

/**
 * An attachment that provides an array as a block device on this host. The device works for as long
 * as this process runs.
 *
 * <p>This process creates, mounts and removes the device ({@link BlockDeviceBackend}). A worker
 * process serves the device's requests and can be replaced at any time ({@link
 * AttachWorkerSupervisor}).
 *
 * <p>If this process is killed, the device fails, and a file system on the device gets I/O errors.
 * All data that was synced is safely on the array. The next attachment with the same name unmounts
 * and removes the leftover device.
 */
public final class BlockDeviceAttachment implements Closeable {
  private static final System.Logger LOG = System.getLogger(BlockDeviceAttachment.class.getName());

  /** The beginning of the message that an attachment logs while it cannot reach any node. */
  static final String WAITING_MESSAGE = "waits for a node";

  private static final String SEE_LIST = "see mirrorctl attach --list";

  private static final Duration RETRY_DELAY = Duration.ofSeconds(1);
  private static final Duration POLL_INTERVAL = Duration.ofSeconds(2);

  /**
   * The maximum time that a shutdown waits for programs to stop using the device. During a
   * shutdown, systemd kills the remaining programs after 90 s.
   */
  private static final Duration DEVICE_BUSY_TIMEOUT = Duration.ofMinutes(2);

  /** The exit status of blkid when it recognizes nothing on the disk. */
  private static final int BLKID_NOTHING_FOUND = 2;

  /**
   * The settings for an attachment.
   *
   * @param nodes the nodes through which the array can be reached, in the order in which they are
   *     tried
   * @param mountPoint the directory at which to mount the device
   * @param mountOptions the mount options, in the format of {@code mount -o}; may be empty
   * @param waitForNode whether to wait for a node if none can be reached
   */
  public record Request(
      String array,
      List<NbdUri> nodes,
      NbdClientTls tls,
      BlockDeviceBackend via,
      Optional<Path> mountPoint,
      String mountOptions,
      boolean waitForNode) {}

  private final Request request;
  private final LockFile lock;

  /** The initial NBD connection, which reserves the array until the first worker takes over. */
  private final NbdDevice firstConnection;

  private final AttachedDeviceGeometry geometry;
  private final NativeFileDescriptor requestLog;
  private final AttachWorkerSupervisor supervisor;
  private final Env env;

  /** The lock that is held while the device is being created or removed. */
  private final ReentrantLock lifecycleLock = new ReentrantLock();

  private volatile boolean closed;

  private Closeable writebackSocket = () -> {};
  private List<Path> reportedSwap = List.of();
  private Optional<Future<?>> deviceCheckTask = Optional.empty();

  /** The target size of the most recent resize that the kernel refused. */
  private long refusedSize;

  private volatile AttachmentStateTracker.Snapshot state =
      new AttachmentStateTracker.Snapshot(AttachmentStatus.State.SERVING, "", "");
  private volatile Instant stateSince;
  private volatile Optional<Path> device = Optional.empty();
  private volatile String binding = "";
  private volatile boolean disconnecting;
  private volatile boolean detachAnnounced;

  /** Whether the detach is waiting for programs to stop using the device. */
  private volatile boolean busy;

  /**
   * Whether the detach has waited longer than {@link #DEVICE_BUSY_TIMEOUT} for programs to stop
   * using the device.
   */
  private volatile boolean blockedByUsers;

  /** Whether the attachment is recorded in this host's list of attachments. */
  private volatile boolean listed;

  private BlockDeviceAttachment(Request request, LockFile lock, Env env) throws IOException {
    this.request = request;
    this.lock = lock;
    this.env = env;
    var self = new ExclusiveClientAttachLock.Client(newClientId(), hostName());
    UsableNodeFinder.Found<NbdDevice> found = connect(self);
    firstConnection = found.connection();
    geometry =
        new AttachedDeviceGeometry(
            firstConnection.sizeBytes(),
            firstConnection.blockSizes().minimum(),
            firstConnection.features().contains(DeviceFeature.DISCARD_ZEROES));
    requestLog = RequestLog.create(geometry.bytes());
    stateSince = env.wallClock().instant();
    var config =
        new WorkerConfig(
            request.nodes(),
            request.tls(),
            self,
            firstConnection.description(),
            geometry,
            request.via() == BlockDeviceBackend.FUSE,
            requestLog.path());
    var workerState =
        new AttachmentStateTracker(
            request.array(), request.nodes(), found.node(), this::onStateChanged);
    supervisor =
        new AttachWorkerSupervisor(
            config,
            AttachmentStateRecord.directory(request.array()),
            workerState,
            new SupervisedDevice(),
            env);
  }

  private final class SupervisedDevice implements AttachWorkerSupervisor.Device {
    @Override
    public void resize(long bytes) {
      grow(bytes);
    }

    @Override
    public void onClosed() {
      onDeviceDisconnected();
    }

    @Override
    public List<Path> directories() throws IOException {
      Optional<Path> disk = device;
      return disk.isPresent() ? BlockDeviceBackend.mountDirectories(disk.get()) : List.of();
    }
  }

  /**
   * Attaches an array, and mounts it if the request says so.
   *
   * @param onCreated a callback that receives the attachment before the setup creates anything that
   *     needs cleanup. Once the callback has the attachment, any thread may close the attachment;
   *     closing waits until the setup has finished
   * @throws CommandException if the array is already attached on this host or another one
   */
  public static BlockDeviceAttachment start(
      Request request, Consumer<BlockDeviceAttachment> onCreated, Env env) throws IOException {
    String name = request.array();
    Path _ = createDirectory(name);
    LockFile lock =
        AttachmentStateRecord.tryLock(name).orElseThrow(() -> alreadyAttached(name, SEE_LIST));
    BlockDeviceAttachment attachment = null;
    boolean done = false;
    disableOomKiller();
    ReloadSignalHandler.install(() -> {}); // There is no worker to replace yet.
    try {
      Optional<AttachmentStateRecord> leftover = AttachmentStateRecord.find(name);
      if (leftover.isPresent()) { // A process that was killed has left this attachment behind.
        leftover.get().unmount(warnings(name), env);
        leftover.get().disconnect(false, env);
        leftover.get().deleteFiles();
      }
      attachment = new BlockDeviceAttachment(request, lock, env);
      ReloadSignalHandler.install(attachment.supervisor::reload);
      attachment.setUp(onCreated);
      done = true;
      return attachment;
    } finally {
      if (!done) {
        if (attachment == null) {
          lock.close();
        } else {
          attachment.close();
        }
      }
    }
  }

  private static Consumer<String> warnings(String array) {
    return text -> LOG.log(Level.WARNING, "{0}: {1}", array, text);
  }

  static Path createDirectory(String name) throws IOException {
    Path directory = AttachmentStateRecord.directory(name);
    Files.createDirectories(
        directory,
        PosixFilePermissions.asFileAttribute(PosixFilePermissions.fromString("rwx------")));
    return directory;
  }

  /**
   * Verifies that the array is not attached on this host.
   *
   * @param mountPoint the directory at which the array is to be mounted, if any
   * @throws CommandException if the array is already attached; the message may include the command
   *     that mounts it at that directory
   */
  public static void checkNotAttached(String name, Optional<Path> mountPoint) throws IOException {
    Optional<AttachmentStateRecord> found =
        AttachmentStateRecord.find(name).filter(AttachmentStateRecord::isServed);
    if (found.isPresent()) {
      AttachmentStateRecord attached = found.get();
      String advice = SEE_LIST;
      if (mountPoint.isPresent() && attached.device().isPresent() && attached.mounts().isEmpty()) {
        String directory = ShellQuoter.quote(mountPoint.get().toString());
        advice = "to mount it: mount %s %s".formatted(attached.device().get(), directory);
      }
      throw alreadyAttached(name, advice);
    }
  }

  private static CommandException alreadyAttached(String name, String advice) {
    return new CommandException(
        ExitCode.FAILED,
        "%s: this host has already attached the array; %s".formatted(name, advice));
  }

  private UsableNodeFinder.Found<NbdDevice> connect(ExclusiveClientAttachLock.Client self)
      throws IOException {
    String lastLogged = "";
    while (true) {
      try {
        return UsableNodeFinder.attach(request.nodes(), request.tls(), self, env);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while connecting to a node");
      } catch (IOException e) {
        String reason = CommandFailure.of(e).text();
        if (!request.waitForNode()) {
          throw DeviceException.kindOf(e) == IoFailure.GONE
              ? new CommandException(
                  ExitCode.FAILED,
                  e.getMessage() + "; if the node or the array is still starting, add --wait",
                  e)
              : e;
        }
        if (!reason.equals(lastLogged)) {
          LOG.log(Level.WARNING, "{0}: " + WAITING_MESSAGE + ": {1}", request.array(), reason);
          lastLogged = reason;
        }
        pause();
      }
    }
  }

  /**
   * Exempts this process from the OOM killer. The kernel depends on this process when it must write
   * back pages to free memory.
   */
  private static void disableOomKiller() {
    try {
      Files.writeString(Path.of("/proc/self/oom_score_adj"), "-1000");
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "the kernel may kill this process when memory is low, because the OOM score"
              + " cannot be set: {0}",
          e.toString());
    }
  }

  /**
   * Returns a new client ID. The first half of the ID stays the same until this host reboots. All
   * attachments on this host share that half of the ID, because a new attachment process takes over
   * from the previous one.
   */
  private UUID newClientId() throws IOException {
    UUID bootId = UUID.fromString(readKernelSetting("random/boot_id"));
    return new UUID(bootId.getMostSignificantBits(), env.randomUuid().getLeastSignificantBits());
  }

  private static String hostName() throws IOException {
    return readKernelSetting("hostname");
  }

  private static String readKernelSetting(String setting) throws IOException {
    return Files.readString(Path.of("/proc/sys/kernel", setting)).strip();
  }

  private void pause() throws InterruptedIOException {
    try {
      env.sleep(RETRY_DELAY);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new InterruptedIOException("interrupted while waiting");
    }
  }

  private void setUp(Consumer<BlockDeviceAttachment> onCreated) throws IOException {
    lifecycleLock.lock();
    try {
      onCreated.accept(this);
      createDevice();
      mount();
    } finally {
      lifecycleLock.unlock();
    }
  }

  private void createDevice() throws IOException {
    String name = request.array();
    Path directory = AttachmentStateRecord.directory(name);
    Path disk =
        request
            .via()
            .create(
                directory,
                geometry,
                kernel -> supervisor.start(kernel, firstConnection::close),
                env);
    binding = request.via().binding(disk);
    device = Optional.of(disk);
    listed = true;
    save();
    Files.deleteIfExists(AttachmentStateRecord.link(name));
    Files.createSymbolicLink(AttachmentStateRecord.link(name), disk);
    writebackSocket =
        WritebackRequestSocket.listen(
            directory.resolve(WritebackRequestSocket.NAME),
            this::writeBack,
            this::newWritebackCheck,
            env);
    deviceCheckTask =
        Optional.of(
            env.repeat("check the device of " + name, POLL_INTERVAL, () -> checkDevice(disk)));
  }

  private boolean ownsDevice() {
    return record().withoutLostDevice().device().isPresent();
  }

  /** Checks whether another program has disconnected the device or is using it for swap space. */
  private void checkDevice(Path disk) {
    if (!lifecycleLock.tryLock()) {
      return;
    }
    try {
      if (!ownsDevice()) {
        onDeviceDisconnected();
      }
      List<Path> swap = ActiveSwapDetector.swapAreasOn(disk);
      for (Path area : swap) {
        if (!reportedSwap.contains(area)) {
          LOG.log(
              Level.WARNING,
              "{0}: swap space on an array can deadlock this host, because serving the array needs"
                  + " memory; run swapoff {1}",
              request.array(),
              ShellQuoter.quote(area.toString()));
        }
      }
      reportedSwap = swap;
    } catch (IOException e) {
      LOG.log(Level.DEBUG, "cannot check for swap space", e);
    } finally {
      lifecycleLock.unlock();
    }
  }

  /**
   * Announces that {@link #close} is about to be called. After this announcement, a node or disk
   * server that is shutting down waits until the array is detached.
   */
  public void announceDetach() {
    detachAnnounced = true;
  }

  /**
   * Returns a function that reports whether a detach deserves more time. Being killed would fail a
   * file system that is in use, so a busy device is waited for until the host shuts down. Call this
   * method when the detach starts.
   */
  public BooleanSupplier newProgressCheck() {
    BooleanSupplier writing = newWritebackCheck();
    return () -> writing.getAsBoolean() || (busy && !isHostStopping());
  }

  /**
   * Returns a function that reports whether the writeback of cached data is still making progress.
   * Call this method when the writeback starts.
   */
  private BooleanSupplier newWritebackCheck() {
    var progress = new WritebackStallDetector(env.millis());
    return () -> {
      long sectors = device.map(BlockDeviceBackend::sectorsWritten).orElse(0L);
      return progress.sample(env.millis(), sectors, state.state().isServing()) && !blockedByUsers;
    };
  }

  /**
   * Writes back the device's cached data at the request of a server that is about to stop. If the
   * array is about to be detached, this method also waits for the detach, because unmounting writes
   * to the array.
   */
  private void writeBack() {
    long deadline = env.millis() + DEVICE_BUSY_TIMEOUT.toMillis();
    try {
      do {
        // A signal that was sent to both the server and this process may reach this process later.
        pause();
        sync();
      } while (!isClosed() && (detachAnnounced || (env.millis() < deadline && isHostStopping())));
    } catch (InterruptedIOException e) {
      LOG.log(Level.DEBUG, "the writeback was interrupted", e);
    }
  }

  private static boolean isHostStopping() {
    try {
      return ExternalProgramRunner.runUnchecked("systemctl", "is-system-running")
          .output()
          .equals("stopping");
    } catch (IOException e) {
      return false; // This host does not use systemd.
    }
  }

  private void sync() {
    lifecycleLock.lock();
    try {
      record().withoutLostDevice().sync();
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0}: cannot write back cached data: {1}",
          request.array(),
          e.getMessage());
    } finally {
      lifecycleLock.unlock();
    }
  }

  /**
   * Extends the device to the array's new size. The device never shrinks, because that would
   * silently truncate its file system. If the array has shrunk, the device keeps its size, and
   * requests beyond the array's new end fail with I/O errors.
   */
  private void grow(long newBytes) {
    if (!lifecycleLock.tryLock()) {
      return; // The device is being removed.
    }
    try {
      if (ownsDevice() && !disconnecting && newBytes > BlockDeviceBackend.sizeBytes(device.get())) {
        request
            .via()
            .grow(AttachmentStateRecord.directory(request.array()), device.get(), newBytes);
        LOG.log(Level.INFO, "{0}: the device has grown to {1} bytes", request.array(), newBytes);
      }
    } catch (IOException e) {
      if (newBytes != refusedSize) {
        refusedSize = newBytes;
        LOG.log(
            Level.WARNING,
            "{0}: cannot resize the device; detach and attach the array to use its new size: {1}",
            request.array(),
            e.getMessage());
      }
    } finally {
      lifecycleLock.unlock();
    }
  }

  /**
   * Exits this process after another program has disconnected the device. There is no reason to
   * keep running, because a disconnected device returns only errors whether or not this process is
   * alive. Attaching the array again creates a new device.
   */
  private void onDeviceDisconnected() {
    if (device.isPresent() && !disconnecting) {
      LOG.log(
          Level.ERROR,
          "{0}: another program has disconnected the device; to use the array again, run mirrorctl detach and then mirrorctl attach",
          request.array());
      try {
        // The kernel may give the device to another array.
        Files.deleteIfExists(AttachmentStateRecord.link(request.array()));
      } catch (IOException e) {
        LOG.log(
            Level.WARNING, "{0}: cannot remove the link to the device: {1}", request.array(), e);
      }
      Runtime.getRuntime().halt(ExitCode.FAILED.code());
    }
  }

  private void mount() throws IOException {
    if (request.mountPoint().isEmpty()) {
      return;
    }
    String disk = device.orElseThrow().toString();
    checkFileSystem(disk);
    String options = request.mountOptions().isEmpty() ? "defaults" : request.mountOptions();
    ExternalProgramRunner.run("mount", "-o", options, disk, request.mountPoint().get().toString());
  }

  /**
   * Verifies that the device contains a file system. The error message suggests creating a file
   * system only if blkid recognizes nothing on the device.
   */
  private void checkFileSystem(String disk) throws IOException {
    ExternalProgramRunner.ExitResult found =
        ExternalProgramRunner.runUnchecked("blkid", "-p", "-o", "export", disk);
    String reason;
    if (found.status() == BLKID_NOTHING_FOUND) {
      reason =
          "there is no file system on it that Linux recognizes; attach it without --at,"
              + " and check for partitions or a damaged file system. If the array is new, format"
              + " it with mkfs.ext4, which destroys any existing data";
    } else if (found.status() != 0) {
      reason =
          "blkid cannot tell what is on it (%s); attach it without --at, and inspect the device"
              .formatted(found.output().isEmpty() ? "status " + found.status() : found.output());
    } else if (found.output().lines().noneMatch(line -> line.startsWith("TYPE="))) {
      reason =
          "it has partitions, and no file system of its own; attach it without --at, run partx -a on its device, and mount one of them";
    } else {
      return;
    }
    throw new CommandException(ExitCode.FAILED, request.array() + ": " + reason);
  }

  private void onStateChanged(AttachmentStateTracker.Snapshot snapshot) {
    if (snapshot.state() != state.state()) {
      stateSince = env.wallClock().instant();
    }
    state = snapshot;
    saveState();
  }

  private void saveState() {
    try {
      save();
    } catch (IOException e) {
      LOG.log(
          Level.WARNING,
          "{0}: cannot save the state of the attachment, so the output of attach --list may be out of date: {1}",
          request.array(),
          e);
    }
  }

  private synchronized void save() throws IOException {
    if (listed) {
      record().save();
    }
  }

  /**
   * Deletes the attachment's files. The {@code detach} command treats their absence as confirmation
   * that no data was lost. After this call, state changes are no longer written to the state file.
   */
  private synchronized void deleteFiles() throws IOException {
    listed = false;
    record().deleteFiles();
  }

  private AttachmentStateRecord record() {
    return new AttachmentStateRecord(
        request.array(),
        AttachmentStateRecord.processIdentity(ProcessHandle.current().pid()),
        request.via(),
        device,
        binding,
        state.node(),
        state.reason(),
        state.state(),
        stateSince);
  }

  /** Returns the line that tells the user or the parent process that the device is ready. */
  public String readyLine() {
    return "ready name=%s device=%s%s"
        .formatted(
            request.array(),
            device.orElseThrow(),
            request.mountPoint().map(directory -> " at=" + directory).orElse(""));
  }

  /**
   * Unmounts and detaches the array. This method waits for as long as the device is in use. When
   * this method returns, all written data is durable.
   */
  @Override
  public void close() throws IOException {
    lifecycleLock.lock();
    try {
      if (!closed) {
        closed = true;
        tearDown();
      }
    } finally {
      lifecycleLock.unlock();
    }
  }

  /** Returns whether the attachment has been closed, for example after a failed start. */
  public boolean isClosed() {
    lifecycleLock.lock(); // Another thread may be closing the attachment.
    try {
      return closed;
    } finally {
      lifecycleLock.unlock();
    }
  }

  private void tearDown() throws IOException {
    try {
      if (device.isPresent()) {
        AttachmentStateRecord attached = record().withoutLostDevice();
        retryWhileBusy(() -> attached.unmount(warnings(request.array()), env));
        disconnecting = true;
        retryWhileBusy(() -> attached.disconnect(false, env));
        device = Optional.empty();
        saveState(); // Another array may get the device before this process exits.
        if (!supervisor.detach()) {
          throw new IOException(
              request.array()
                  + ": the final flush failed, so the last writes may have been lost; check the file system");
        }
        deleteFiles();
      } else {
        boolean _ = supervisor.detach();
      }
    } finally {
      deviceCheckTask.ifPresent(task -> task.cancel(false));
      supervisor.close();
      firstConnection.detach();
      requestLog.close();
      writebackSocket.close();
      lock.close();
    }
  }

  /** An operation that fails for as long as the device is in use. */
  @FunctionalInterface
  private interface Step {
    void run() throws IOException;
  }

  private void retryWhileBusy(Step step) throws IOException {
    long deadline = env.millis() + DEVICE_BUSY_TIMEOUT.toMillis();
    String lastLogged = "";
    while (true) {
      try {
        step.run();
        busy = false;
        blockedByUsers = false;
        return;
      } catch (CommandException e) {
        busy = true;
        String reason = requireNonNull(e.getMessage());
        if (!reason.equals(lastLogged)) {
          LOG.log(Level.WARNING, "waiting to detach: {0}", reason);
          lastLogged = reason;
        }
        sync(); // Sync now, because this process may be killed before the device is free.
        blockedByUsers = env.millis() > deadline;
        pause();
      }
    }
  }
}
