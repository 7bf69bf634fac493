package io.mirrorctl.core;

import io.mirrorctl.core.array.ArrayCreation;
import io.mirrorctl.core.array.ArrayOptions;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.MirrorArray;
import io.mirrorctl.core.array.NewArray;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.DeviceAccess;
import io.mirrorctl.core.block.FileDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.resync.SyncThread;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;

/**
 * An array that this process has for itself: made or assembled, kept in sync, read and written. The
 * door for Java programs that embed the mirror.
 *
 * <p>Units: offsets are bytes; {@link #read} and {@link #write} need no alignment. Threading: any
 * thread. Failure: {@link io.mirrorctl.core.array.ArrayException} if it cannot be assembled; {@link
 * IOException} from a write means that nothing is known about it, from a read that no member could
 * give the data. Run the process with {@code --enable-native-access=ALL-UNNAMED}, as disks are read
 * and written through the C library.
 */
public final class LocalMirror implements Mirror {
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
   * Makes a new array of files or block devices, and opens it. In the background its disks are made
   * equal then, unless they {@linkplain NewArray#withAssumeClean are}.
   *
   * @throws io.mirrorctl.core.array.ArrayException if a disk holds anything and {@link
   *     NewArray#withForce} does not say that it may be lost; nothing was written then
   */
  public static LocalMirror create(NewArray wanted) throws IOException {
    List<BlockDevice> devices = open(wanted.allDisks().stream().map(Path::of).toList());
    try {
      ArrayCreation.plan(wanted.on(devices, Optional.empty()), Env.system()).overwrite();
    } catch (IOException | RuntimeException | Error e) {
      closeAll(devices, e);
      throw e;
    }
    return assemble(wanted.name(), devices, ArrayOptions.DEFAULT, Env.system());
  }

  /** Assembles a complete array from its member files or block devices. */
  public static LocalMirror assemble(Path... disks) throws IOException {
    return assemble("array", open(List.of(disks)), ArrayOptions.DEFAULT, Env.system());
  }

  private static List<BlockDevice> open(List<Path> disks) throws IOException {
    List<BlockDevice> devices = new ArrayList<>();
    try {
      for (Path disk : disks) {
        devices.add(FileDevice.open(disk, new DeviceAccess.Exclusive()));
      }
      return devices;
    } catch (IOException | RuntimeException | Error e) {
      closeAll(devices, e);
      throw e;
    }
  }

  /**
   * Assembles an array.
   *
   * @param name under which it is known here
   * @param devices its members, open; they belong to the array, and are closed with it or when this
   *     fails
   */
  public static LocalMirror assemble(
      String name, List<? extends BlockDevice> devices, ArrayOptions options, Env env)
      throws IOException {
    ClusterPort port = ClusterPort.singleNode();
    MirrorArray array = MirrorArray.assemble(name, devices, options, port, env);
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

  /** Writes all of the buffer; readable when this returns, durable after {@link #flush}. */
  public void write(long offset, ByteBuffer from) throws IOException {
    unaligned.write(offset, from, WriteOption.NONE);
  }

  /** Returns when all writes that returned before are on stable storage of every member. */
  public void flush() throws IOException {
    device.flush();
  }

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
