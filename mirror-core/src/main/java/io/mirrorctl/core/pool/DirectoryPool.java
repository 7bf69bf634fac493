package io.mirrorctl.core.pool;

import static java.nio.file.attribute.PosixFilePermissions.asFileAttribute;

import io.mirrorctl.core.block.BackingDisks;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DirectoryFile;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.OpenDirectory;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Timeouts;
import io.mirrorctl.core.pool.PoolException.Reason;
import java.io.Closeable;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.file.AccessDeniedException;
import java.nio.file.FileAlreadyExistsException;
import java.nio.file.FileSystemException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.UUID;
import java.util.function.BooleanSupplier;
import java.util.stream.Stream;

/**
 * A pool in a directory of this host.
 *
 * <p>Each operation opens the directory, checks its {@link PoolMarker}, and then works only through
 * the open directory. An operation therefore never reaches a directory other than the one that it
 * has checked. A change locks only the member or snapshot that it changes, so a slow file delays no
 * other. The whole directory is locked just while space is promised, so that two processes cannot
 * promise the same space. Entries that are not regular files with a {@link MemberFileName} or an
 * {@link ImageFileName} are never touched.
 */
public final class DirectoryPool implements Pool {
  private static final Duration LOCK_RETRY_DELAY = Duration.ofMillis(10);

  private final Path path;
  private final UUID uuid;
  private final boolean served;
  private final Env env;
  private final DirectoryImages images;
  private final RemovalTimer removalTimer;
  private final PoolActivity activity;
  private final BackgroundOpens<Boolean> preloads;
  private volatile Optional<BackingDisks> lastDisks = Optional.empty();

  /** The body of an operation, which runs after the marker has been checked. */
  interface Operation<T> {
    T run(OpenDirectory directory, PoolMarker marker) throws IOException;
  }

  /** The body of a change, which also runs under the lock of its member or snapshot. */
  interface Change {
    void run(OpenDirectory directory, PoolMarker marker) throws IOException;
  }

  private DirectoryPool(Path path, UUID uuid, boolean served, Env env) {
    this.path = path.toAbsolutePath().normalize();
    this.uuid = uuid;
    this.served = served;
    this.env = env;
    this.images = new DirectoryImages(this, env);
    this.removalTimer = new RemovalTimer(env::millis, env.random());
    this.activity =
        new PoolActivity(
            env::millis, () -> lastDisks.map(BackingDisks::completedRequests).orElse(0L));
    this.preloads = new BackgroundOpens<>(this, env);
  }

  /** Returns the pool of a standalone node, which is unavailable while a cluster owns it. */
  public static DirectoryPool standalone(Path directory, UUID uuid, Env env) {
    return new DirectoryPool(directory, uuid, false, env);
  }

  /** Returns the pool of a server, which is unavailable unless a cluster owns it. */
  public static DirectoryPool served(Path directory, UUID uuid, Env env) {
    return new DirectoryPool(directory, uuid, true, env);
  }

  @Override
  public UUID uuid() {
    return uuid;
  }

  /** Returns the absolute path of the directory. */
  public Path path() {
    return path;
  }

  @Override
  public String location(MemberFileName file) {
    return path.resolve(file.toString()).toString();
  }

  /** Opens the directory at the pool's path, without checking it. */
  public OpenDirectory openDirectory() throws PoolException {
    try {
      OpenDirectory directory = OpenDirectory.open(path);
      lastDisks = Optional.of(directory.disks());
      return directory;
    } catch (DeviceException e) {
      throw unavailable(String.valueOf(e.getMessage()));
    }
  }

  /** Returns the running operations, to which a server adds its own. */
  public PoolActivity activity() {
    return activity;
  }

  /** Throws if the pool hangs. This method does not wait for the file system. */
  public void checkWorking() throws PoolException {
    if (activity.isHung()) {
      throw unavailable(
          "its file system is not responding, and its disk has completed no request for %d s; check that disk"
              .formatted(Timeouts.SLOW_DISK.toSeconds()));
    }
  }

  /** Returns the marker of a directory, after checking that the directory is this pool. */
  public PoolMarker checkMarker(OpenDirectory directory) throws PoolException {
    Optional<PoolMarker> found;
    try {
      found = PoolMarker.read(directory);
    } catch (IOException e) {
      throw unavailable("its marker cannot be read: " + describe(e));
    }
    if (found.isEmpty()) {
      throw unavailable(
          "the directory has no marker %s, because its disk has failed, is missing or was unmounted"
              .formatted(PoolMarker.FILE_NAME));
    }
    PoolMarker marker = found.get();
    if (!marker.uuid().equals(uuid)) {
      throw unavailable(
          "the directory holds pool %s instead of %s; mount the right disk there"
              .formatted(marker.uuid(), uuid));
    }
    if (marker.retired() || marker.cluster().isPresent() != served) {
      String owner = marker.cluster().map("cluster "::concat).orElse("a standalone node");
      throw unavailable(
          "it %s; to use it here, adopt it with mirrorctl setup --pool DIRECTORY"
              .formatted(marker.retired() ? "has been removed" : "belongs to " + owner));
    }
    return marker;
  }

  @Override
  public PoolStatus status() throws PoolException {
    try {
      return readStatus();
    } catch (PoolException e) {
      try {
        if (!served) { // A server first ends the sessions of its files.
          OpenMembers.releaseIfShutDown(path);
        }
      } catch (IOException releaseFailure) {
        e.addSuppressed(releaseFailure);
      }
      throw e;
    }
  }

  private PoolStatus readStatus() throws PoolException {
    checkWorking();
    return run(
        Reason.UNAVAILABLE,
        (directory, marker) -> {
          images.discardLeftovers(directory);
          BackingDisks disks = directory.disks();
          if (directory.supportsReflinks()) {
            OpenMembers.of(directory).defragmenter().resume(this, disks.isRotating(), env);
          }
          return ledger(directory).status(storage(), disks.sectorBytes(), disks.names(), env);
        });
  }

  SpaceLedger ledger(OpenDirectory directory) throws IOException {
    return OpenMembers.of(directory).ledger(uuid);
  }

  PoolStorage storage() {
    return new DirectoryStorage(this);
  }

  @Override
  public void create(MemberFileName file, MemberFileSize size) throws PoolException {
    change(
        file.toString(),
        (directory, _) -> {
          if (exists(directory, file)) {
            enlarge(directory, file, size);
            return;
          }
          try {
            try (OpenDirectory promises = directory.reopen()) {
              promises.lock();
              ledger(directory).admitMember(storage(), size.bytes(), env);
              Path _ = createFile(directory, file.toString());
              try (DirectoryFile created = directory.openFile(file.toString())) {
                allocate(created, 0, size);
              }
            }
            try (DirectoryFile created = directory.openFile(file.toString())) {
              created.flush();
            }
          } catch (IOException e) {
            if (exists(directory, file)) {
              Files.delete(directory.resolve(file.toString()));
              directory.flush();
            }
            throw e;
          }
        });
  }

  static Path createFile(OpenDirectory directory, String name) throws IOException {
    return Files.createFile(
        directory.resolve(name), asFileAttribute(PosixFilePermissions.fromString("rw-------")));
  }

  @Override
  public void extend(MemberFileName file, MemberFileSize size) throws PoolException {
    change(file.toString(), (directory, _) -> enlarge(directory, file, size));
  }

  private void enlarge(OpenDirectory directory, MemberFileName file, MemberFileSize size)
      throws IOException {
    long current = directory.sizeOf(file.toString()).orElseThrow(() -> noSuchFile(file)).bytes();
    try (DirectoryFile open = directory.openFile(file.toString())) {
      if (current < size.bytes()) {
        directory.loadExtents(file.toString());
        try (OpenDirectory promises = directory.reopen()) {
          promises.lock();
          ledger(directory).admitMember(storage(), size.bytes() - current, env);
          allocate(open, current, size);
        }
      }
      open.flush();
    }
  }

  /** Sets the size last, so that a file that has its size also has its storage. */
  private static void allocate(DirectoryFile file, long currentBytes, MemberFileSize size)
      throws IOException {
    try {
      file.allocate(0, size.headBytes());
      file.allocate(size.bytes() - size.tailBytes(), size.tailBytes());
      file.growTo(size.bytes());
    } catch (DeviceException e) {
      file.growTo(currentBytes);
      throw e;
    }
  }

  @Override
  public void rename(MemberFileName from, MemberFileName to) throws PoolException {
    if (from.equals(to) || !from.array().equals(to.array())) {
      throw new PoolException(
          Reason.INVALID,
          "%s cannot be renamed to %s; the new name must differ, and have the same array UUID"
              .formatted(location(from), to));
    }
    List<String> names = Stream.of(from, to).map(MemberFileName::toString).sorted().toList();
    change(
        names.getFirst(),
        (directory, _) -> {
          lock(directory, names.getLast());
          if (exists(directory, from)) {
            // A rename that waited for the file in the kernel would keep the directory from being
            // listed.
            try (Closeable _ = OpenMembers.of(directory).lockMapping(from.toString());
                DirectoryFile file = directory.openFile(from.toString())) {
              file.excludeWriters();
              move(directory, from.toString(), to.toString());
            }
          } else if (!exists(directory, to)) {
            throw noSuchFile(from);
          }
        });
  }

  /** Renames a file between admissions, whose listing could otherwise miss both of its names. */
  static void move(OpenDirectory directory, String from, String to) throws IOException {
    try (OpenDirectory promises = directory.reopen()) {
      promises.lock();
      Files.move(directory.resolve(from), directory.resolve(to));
    }
  }

  @Override
  public void remove(MemberFileName name) throws PoolException {
    remove(name, OptionalLong.empty());
  }

  /** Removes a file, unless the given {@linkplain #removalTicket ticket} has expired. */
  public void remove(MemberFileName name, OptionalLong ticket) throws PoolException {
    change(
        name.toString(),
        (directory, _) -> {
          if (exists(directory, name)) {
            try (Closeable _ = OpenMembers.of(directory).lockMapping(name.toString());
                DirectoryFile file = directory.openFile(name.toString())) {
              file.excludeAll(env);
              if (ticket.isPresent()) {
                checkTicket(ticket.getAsLong(), name.toString());
              }
              Files.delete(directory.resolve(name.toString()));
            }
          }
        });
  }

  void checkTicket(long ticket, String file) throws PoolException {
    removalTimer.check(ticket, file);
  }

  /** Removes a snapshot, unless the given {@linkplain #removalTicket ticket} has expired. */
  public void removeImage(SnapshotId id, OptionalLong ticket) throws PoolException {
    images.remove(id, ticket);
  }

  /** Returns a ticket of the pool's {@link RemovalTimer}. This method does not block. */
  public long removalTicket() {
    return removalTimer.ticket();
  }

  @Override
  public boolean removeIf(MemberFileName file, BooleanSupplier isNeedless) throws PoolException {
    long ticket = removalTicket();
    if (!isNeedless.getAsBoolean()) {
      return false;
    }
    remove(file, OptionalLong.of(ticket));
    return true;
  }

  @Override
  public BlockDevice open(MemberFileName file, DeviceAccess access) throws IOException {
    try (Closeable _ = activity.begin();
        OpenDirectory directory = openDirectory()) {
      var _ = checkMarker(directory);
      if (!exists(directory, file)) {
        throw noSuchFile(file);
      }
      return open(directory, file.toString(), access);
    }
  }

  @Override
  public void preload(MemberFileName file) throws IOException {
    String name = file.toString();
    boolean _ =
        preloads.open(
            name,
            () -> {
              try (Closeable _ = activity.begin();
                  OpenDirectory directory = openDirectory();
                  Closeable _ = OpenMembers.of(directory).lockMapping(name)) {
                if (exists(directory, file)) {
                  directory.loadExtents(name);
                }
                return true;
              } catch (IOException _) {
                return false; // Opening the file reports the cause.
              }
            });
  }

  BlockDevice open(OpenDirectory directory, String file, DeviceAccess access) throws IOException {
    directory.loadExtents(file);
    // The device uses the pool's path, which is its name and which it keeps checking.
    BlockDevice device = OpenMembers.open(path.resolve(file), access);
    boolean unchanged = false;
    try {
      unchanged = directory.isAtItsPath();
    } finally {
      if (!unchanged) {
        device.close();
      }
    }
    if (!unchanged) {
      throw unavailable("the directory was replaced while a file was being opened; try again");
    }
    return device;
  }

  @Override
  public PoolImages images() {
    return images;
  }

  @Override
  public void fence(Map<Integer, Long> departed) throws PoolException {
    var _ = run(Reason.UNAVAILABLE, (_, marker) -> marker);
  }

  private static boolean exists(OpenDirectory directory, MemberFileName file) throws IOException {
    return directory.sizeOf(file.toString()).isPresent();
  }

  /**
   * Flushes the directory even if nothing changes, because an earlier attempt may not have.
   *
   * @param key the name of the member, or the final name of the snapshot's image
   */
  void change(String key, Change change) throws PoolException {
    var _ =
        run(
            Reason.FAILED,
            (directory, marker) -> {
              lock(directory, key);
              change.run(directory, marker);
              directory.flush();
              return marker;
            });
  }

  /** Waits for the lock of a member or snapshot, which lasts until the directory is closed. */
  void lock(OpenDirectory directory, String key) throws IOException {
    long deadline = env.millis() + PoolActivity.LONGEST_OPERATION.toMillis();
    while (!directory.tryLock(key)) {
      checkWorking();
      if (env.millis() >= deadline) {
        throw new PoolException(
            Reason.IN_USE,
            "pool %s is still working on an earlier request for %s; try again later"
                .formatted(path, key));
      }
      try {
        env.sleep(LOCK_RETRY_DELAY);
      } catch (InterruptedException e) {
        Thread.currentThread().interrupt();
        throw new InterruptedIOException("interrupted while waiting for " + key);
      }
    }
  }

  <T> T run(Reason onError, Operation<T> operation) throws PoolException {
    try (Closeable _ = activity.begin();
        OpenDirectory directory = openDirectory()) {
      return operation.run(directory, checkMarker(directory));
    } catch (PoolException e) {
      throw e;
    } catch (IOException e) {
      Reason reason =
          e instanceof FileAlreadyExistsException
              ? Reason.EXISTS
              : switch (DeviceException.kindOf(e)) {
                case IoFailure.BUSY -> Reason.IN_USE;
                case IoFailure.NO_SPACE -> Reason.NO_SPACE;
                default -> onError;
              };
      String advice =
          switch (reason) {
            case IN_USE, EXISTS -> "";
            case NO_SPACE -> "; choose a smaller size, or free space in the pool";
            default -> "; check the pool's disk and the kernel's log";
          };
      throw new PoolException(reason, "pool %s: %s%s".formatted(path, describe(e), advice), e);
    }
  }

  /** Describes an error without the path of the open directory, which means nothing to a user. */
  private static String describe(IOException error) {
    return switch (error) {
      case FileAlreadyExistsException e ->
          Path.of(String.valueOf(e.getFile())).getFileName() + " already exists";
      case AccessDeniedException _ -> "permission denied";
      case FileSystemException e when e.getReason() != null -> e.getReason();
      default -> String.valueOf(error.getMessage());
    };
  }

  private PoolException noSuchFile(MemberFileName file) {
    return noSuchFile(file.toString());
  }

  PoolException noSuchFile(String file) {
    return new PoolException(Reason.NO_SUCH_FILE, "pool %s has no file %s".formatted(path, file));
  }

  private PoolException unavailable(String why) {
    return new PoolException(Reason.UNAVAILABLE, "pool %s is unavailable: %s".formatted(path, why));
  }
}
