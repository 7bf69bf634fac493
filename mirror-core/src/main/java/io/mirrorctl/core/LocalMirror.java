package io.mirrorctl.core;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayException.Option;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.DeviceChannel;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.PrivateFiles;
import io.mirrorctl.core.block.SparseFileInitializer;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.env.Internal;
import io.mirrorctl.core.resync.SyncThread;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * An array that this process uses exclusively. This is the entry point for programs that embed a
 * mirror; start with {@link #open(NewArray)}.
 *
 * <p>Offsets are in bytes, and {@link #read} and {@link #write} need no alignment. All methods are
 * thread-safe. After a failed write, the contents of its range are undefined. A read fails only if
 * no member can supply the data.
 *
 * <p>Run the JVM with {@code --enable-native-access=ALL-UNNAMED}, because disks are accessed
 * through the C library.
 */
@Api
public final class LocalMirror implements Mirror {
  private static final ApiOptionNames ASSEMBLY_OPTIONS =
      new ApiOptionNames(
          Map.of(
              Option.RUN,
              "LocalMirror.openDegraded",
              Option.FORCE,
              "ArrayOptions.withForce(true)",
              Option.READ_ONLY,
              "ArrayOptions.withReadOnly(true)"));

  private static final long MAX_VERIFIED_BYTES = 16L << 30;

  private final MirrorArray array;
  private final SyncThread sync;
  private final BlockDevice device;
  private final BlockDevice unaligned;

  private LocalMirror(MirrorArray array, SyncThread sync) {
    this.array = array;
    this.sync = sync;
    this.device = array.device();
    this.unaligned = array.unalignedDevice();
  }

  /**
   * Opens an array, or creates it if all disks are blank. If none of the disks exists and {@link
   * NewArray#withSizeBytes} specifies a size, the disks are created as sparse files. This method
   * never overwrites existing data. An existing array keeps its size and other settings.
   *
   * <p>A disk is blank if it contains only zeroes. To verify that a disk is blank, this method
   * reads at most 16 GiB of it, not counting holes in files. Use {@link #create} for larger disks.
   *
   * @throws ArrayException if a missing member has not been recorded as failed, or if the disks
   *     hold another array or other data
   * @throws IllegalArgumentException if {@link NewArray#withForce} is set
   */
  public static LocalMirror open(NewArray spec) throws IOException {
    return open(spec, ArrayOptions.DEFAULT);
  }

  /**
   * Opens or creates an array like {@link #open(NewArray)}, with options. If the options specify
   * read-only access, this method never creates the array.
   */
  public static LocalMirror open(NewArray spec, ArrayOptions options) throws IOException {
    checkArgument(
        !spec.force(),
        "LocalMirror.open never overwrites data; remove NewArray.withForce(), or call LocalMirror.create");
    List<Path> disks = pathsOf(spec);
    DiskInspectionResult inspection = DiskInspectionResult.of(spec.name(), disks);
    if (!inspection.members().isEmpty()) {
      return assemblePaths(spec.name(), inspection.members(), options, inspection.problems());
    }
    if (options.readOnly()) {
      throw ArrayException.failed("there is no array to open read-only")
          .after(inspection.problems());
    }
    if (inspection.allBlank()) {
      for (Path disk : disks) {
        DiskInspectionResult.checkEmpty(disk, MAX_VERIFIED_BYTES);
      }
      return create(spec, false, options);
    }
    if (spec.sizeBytes() > 0 && disks.stream().allMatch(LocalMirror::isNewFile)) {
      return createFiles(spec, options);
    }
    throw ArrayException.refused(
            "no member of array %s was found; check the paths. To create the array on disks, use blank disks. To create it in new files, set the size with NewArray.withSizeBytes and use paths that do not exist yet"
                .formatted(spec.name()))
        .after(inspection.problems());
  }

  /**
   * Opens an array like {@link #open(NewArray)}, but starts the array even if some members are
   * missing, blank or unreadable. The excluded disks are left unchanged. Writes that reached only
   * the excluded members are not visible.
   */
  public static LocalMirror openDegraded(NewArray spec) throws IOException {
    return open(spec, ArrayOptions.DEFAULT.withRun(true));
  }

  /**
   * Returns whether the path does not exist and is a suitable location for a new regular file.
   * Paths in /dev are not suitable, except for those in /dev/shm. A file that was created in /dev
   * in place of a missing device would exist only in memory.
   */
  private static boolean isNewFile(Path disk) {
    Path path = disk.toAbsolutePath().normalize();
    return Files.notExists(path) && (!path.startsWith("/dev") || path.startsWith("/dev/shm"));
  }

  private static LocalMirror createFiles(NewArray spec, ArrayOptions options) throws IOException {
    long size = spec.sizeBytes();
    // Reserve space for metadata. The data offset grows with the disk up to about 128 MiB, and
    // checksums need a thousandth of the size.
    long metadata = (8L << 20) + Math.min(size / 8, 256L << 20) + size / 256;
    List<Path> created = new ArrayList<>();
    try {
      for (Path disk : pathsOf(spec)) {
        created.add(PrivateFiles.createFile(disk));
        SparseFileInitializer.initialize(disk, Math.ceilDiv(size + metadata, 1 << 20) << 20);
      }
    } catch (IOException e) {
      deleteAll(created);
      if (Thread.currentThread().isInterrupted()) {
        throw (IOException)
            new InterruptedIOException("interrupted while creating array " + spec.name())
                .initCause(e);
      }
      throw ArrayException.failed(
          "the files of array %s cannot be created (%s); check that their directories exist and are writable"
              .formatted(spec.name(), e),
          e);
    }
    try {
      return create(spec.withAssumeClean(), false, options);
    } catch (ArrayException e) {
      // If creation was refused to protect data, another process has already used the new files, so
      // they must not be deleted.
      if (e.reason() == ArrayException.Reason.FAILED) {
        deleteAll(created);
      }
      throw e;
    }
  }

  private static void deleteAll(List<Path> files) throws IOException {
    for (Path file : files) {
      Files.deleteIfExists(file);
    }
  }

  /**
   * Creates an array on existing files or block devices, and opens it. The disks are synchronized
   * in the background, unless {@link NewArray#withAssumeClean} is set.
   *
   * @throws ArrayException if a disk holds data or was a member, and {@link NewArray#withForce} is
   *     not set; nothing has been written in that case
   */
  public static LocalMirror create(NewArray spec) throws IOException {
    return create(spec, false, ArrayOptions.DEFAULT);
  }

  /**
   * Zeroes the disks, whatever they hold, and then works like {@link #create}. Zeroing a large disk
   * can take hours. The array needs no resync.
   */
  public static LocalMirror createWithErase(NewArray spec) throws IOException {
    return create(spec, true, ArrayOptions.DEFAULT);
  }

  private static LocalMirror create(NewArray spec, boolean erase, ArrayOptions options)
      throws IOException {
    List<BlockDevice> devices = openDevices(pathsOf(spec), options);
    try {
      ArrayCreation.create(spec.on(devices, Optional.empty()), erase, Env.system());
    } catch (ArrayException e) {
      closeAll(devices, e);
      throw ApiOptionNames.CREATE.explain(e);
    } catch (IOException | RuntimeException | Error e) {
      closeAll(devices, e);
      throw e;
    }
    return assemble(spec.name(), devices, options, Env.system());
  }

  private static List<Path> pathsOf(NewArray spec) {
    return spec.allDisks().stream().map(Path::of).toList();
  }

  private static LocalMirror assemblePaths(
      String name, List<Path> disks, ArrayOptions options, List<String> problems)
      throws IOException {
    try {
      return assemble(name, openDevices(disks, options), options, Env.system());
    } catch (ArrayException e) {
      throw ASSEMBLY_OPTIONS.explain(e.after(problems));
    }
  }

  /** Assembles an existing, complete array from its member files or block devices. */
  public static LocalMirror assemble(Path... disks) throws IOException {
    return assemblePaths("array", List.of(disks), ArrayOptions.DEFAULT, List.of());
  }

  private static List<BlockDevice> openDevices(List<Path> disks, ArrayOptions options)
      throws IOException {
    List<BlockDevice> devices = new ArrayList<>();
    try {
      for (Path disk : disks) {
        devices.add(
            FileDevice.open(
                disk,
                options.readOnly() ? new DeviceAccess.ReadOnly() : new DeviceAccess.Exclusive()));
      }
      return devices;
    } catch (IOException | RuntimeException | Error e) {
      closeAll(devices, e);
      throw e;
    }
  }

  /**
   * Assembles an array from open devices. The command line also uses this method, so error messages
   * name command-line flags. The flags correspond to the components of {@link ArrayOptions}.
   *
   * @param name the name of the array in messages
   * @param devices the members, which are closed with the array or when this method fails
   */
  @Internal
  public static LocalMirror assemble(
      String name, List<? extends BlockDevice> devices, ArrayOptions options, Env env)
      throws IOException {
    return assemble(name, devices, options, ClusterPort.singleNode(), env);
  }

  static LocalMirror assemble(
      String name,
      List<? extends BlockDevice> devices,
      ArrayOptions options,
      ClusterPort port,
      Env env)
      throws IOException {
    MirrorArray array = MirrorArray.assemble(name, devices, options, port, env);
    array.damage().loadWithoutChecksums();
    SyncThread sync = new SyncThread(array, port, env);
    sync.start();
    return new LocalMirror(array, sync);
  }

  private static void closeAll(List<BlockDevice> devices, Throwable reason) {
    for (BlockDevice device : devices) {
      try {
        device.close();
      } catch (IOException e) {
        reason.addSuppressed(e);
      }
    }
  }

  /** Reads from {@code offset} until the buffer is full. */
  public void read(long offset, ByteBuffer into) throws IOException {
    unaligned.read(offset, into);
  }

  /**
   * Writes the whole buffer. The data can be read back immediately, and is durable after the next
   * {@link #flush}.
   */
  public void write(long offset, ByteBuffer from) throws IOException {
    unaligned.write(offset, from, WriteOption.NONE);
  }

  /** Waits until all completed writes are on the stable storage of every member. */
  public void flush() throws IOException {
    device.flush();
  }

  /**
   * Returns a new channel at position 0. Closing the channel flushes its writes and leaves the
   * array open.
   */
  public DeviceChannel channel() {
    return DeviceChannel.of(unaligned);
  }

  /**
   * Adds a blank file or block device. If the array lacks a member, the new disk takes the vacant
   * role and is rebuilt in the background. If no role is vacant, the new disk becomes a spare.
   *
   * @throws ArrayException if the disk holds other data or is too small
   */
  public void add(Path disk) throws IOException {
    BlockDevice added = FileDevice.open(disk, new DeviceAccess.Exclusive());
    try {
      array.members().add(added, false);
    } catch (ArrayException e) {
      closeAll(List.of(added), e);
      throw new ApiOptionNames(Map.of(Option.FORCE, "array().members().add(device, true)"))
          .explain(e);
    } catch (IOException | RuntimeException e) {
      closeAll(List.of(added), e);
      throw e;
    }
  }

  /** Returns the usable size of the array. */
  public long sizeBytes() {
    return unaligned.sizeBytes();
  }

  @Override
  public BlockDevice device() {
    return device;
  }

  @Override
  public MirrorArray array() {
    return array;
  }

  @Override
  public SyncThread sync() {
    return sync;
  }

  @Override
  public void close() throws IOException {
    array.aboutToClose();
    sync.close();
    array.close();
  }
}
