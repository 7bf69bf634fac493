package io.mirrorctl.cluster;

import com.google.common.base.Throwables;
import com.google.common.util.concurrent.Uninterruptibles;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.LeaseCheckedWrite;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.env.Env;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicBoolean;

/** One node's view of a member file, with fault injection. */
final class MemberFile implements BlockDevice {
  /** Called before each read or write. */
  interface Hook {
    void at(long offset, int length) throws IOException;
  }

  private final BlockDevice file;
  private final AtomicBoolean broken = new AtomicBoolean();
  private volatile Hook hook = (_, _) -> {};
  private volatile Hook readHook = (_, _) -> {};
  private volatile boolean grows = true;
  private volatile boolean closed;

  MemberFile(BlockDevice file) {
    this.file = file;
  }

  /** Makes all further requests of this node fail. */
  void fail() {
    broken.set(true);
  }

  /** Hides any growth of the file from this node. */
  void hideGrowth() {
    grows = false;
  }

  void heal() {
    broken.set(false);
  }

  void hook(Hook next) {
    hook = next;
  }

  void readHook(Hook next) {
    readHook = next;
  }

  private void check() throws DeviceException {
    if (broken.get()) {
      throw new DeviceException(IoFailure.MEDIUM, name() + ": made to fail");
    }
  }

  @Override
  public String name() {
    return file.name();
  }

  @Override
  public long sizeBytes() {
    return file.sizeBytes();
  }

  @Override
  public long remeasure() throws IOException {
    return grows ? file.remeasure() : file.sizeBytes();
  }

  @Override
  public BlockSizes blockSizes() {
    return file.blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return file.features();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    check();
    readHook.at(offset, into.remaining());
    file.read(offset, into);
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    check();
    if (!LeaseCheckedWrite.current().map(LeaseCheckedWrite::mayContinue).orElse(true)) {
      throw new DeviceException(IoFailure.CLOSED, name() + ": the lease is not valid");
    }
    hook.at(offset, from.remaining());
    writeWithoutLeaseCheck(offset, from, options);
  }

  /**
   * Writes as if the request that the hook delayed were already in the kernel, so the lease is not
   * checked again.
   */
  private void writeWithoutLeaseCheck(long offset, ByteBuffer from, Set<WriteOption> options)
      throws IOException {
    var write =
        new FutureTask<Void>(() -> {
          file.write(offset, from, options);
          return null;
        });
    Env.system().io().execute(write);
    try {
      Uninterruptibles.getUninterruptibly(write);
    } catch (ExecutionException e) {
      Throwables.throwIfInstanceOf(e.getCause(), IOException.class);
      throw new AssertionError(e);
    }
  }

  @Override
  public void flush() throws IOException {
    check();
    file.flush();
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    check();
    file.discard(offset, length, options);
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    check();
    file.writeZeroes(offset, length, options);
  }

  boolean isClosed() {
    return closed;
  }

  @Override
  public void close() throws IOException {
    closed = true;
    file.close();
  }
}
