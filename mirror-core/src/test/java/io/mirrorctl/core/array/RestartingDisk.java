package io.mirrorctl.core.array;

import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.core.block.DeviceFeature;
import io.mirrorctl.core.block.IoFailure;
import io.mirrorctl.core.block.VolatileCacheDevice;
import io.mirrorctl.core.block.WriteOption;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.Objects;
import java.util.Random;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * A simulated disk behind a server that can be restarted, and then loses unflushed writes or serves
 * another disk.
 */
public final class RestartingDisk implements VolatileCacheDevice {
  private final String name;
  private SimDisk disk;
  private boolean lost;
  private @Nullable ConnectionCheck admission;
  private @Nullable IOException refusal;

  public RestartingDisk(SimDisk disk) {
    this.name = disk.name();
    this.disk = disk;
  }

  /** Restarts the server with the given disk. */
  public void restartWith(SimDisk next) {
    ConnectionCheck by;
    synchronized (this) {
      disk = next;
      refusal = new IOException("it is not checked yet");
      by = Objects.requireNonNull(admission, "the array asks for no proof");
    }
    IOException rejection = null;
    try {
      by.check(next);
    } catch (IOException e) {
      rejection = e;
    }
    synchronized (this) {
      refusal = rejection;
    }
  }

  @Override
  public synchronized void setConnectionCheck(ConnectionCheck next) {
    admission = next;
  }

  @Override
  public boolean isRemote() {
    return true;
  }

  @Override
  public synchronized boolean isConnected() {
    return refusal == null;
  }

  /** Restarts the server, which loses all unflushed writes. */
  public synchronized void restart() {
    disk.powerCut(new AllLost());
    disk = disk.reopen();
    lost = true;
  }

  /** Makes {@link SimDisk#powerCut} lose every unflushed sector. */
  public static final class AllLost extends Random {
    private static final long serialVersionUID = 1L;

    @Override
    public int nextInt(int bound) {
      return 0;
    }
  }

  public synchronized SimDisk disk() {
    return disk;
  }

  private synchronized SimDisk served() throws DeviceException {
    if (refusal != null) {
      throw new DeviceException(IoFailure.GONE, name + ": " + refusal.getMessage(), refusal);
    }
    if (lost) {
      throw loss();
    }
    return disk;
  }

  private DeviceException loss() {
    return new DeviceException(IoFailure.VOLATILE_LOSS, name + ": the server was restarted");
  }

  private interface Call {
    void on(SimDisk disk) throws IOException;
  }

  /** Executes a call. A request that is in progress during a restart is lost. */
  private void execute(Call call) throws IOException {
    SimDisk target = served();
    try {
      call.on(target);
    } catch (DeviceException e) {
      throw target == disk() ? e : loss();
    }
  }

  @Override
  public synchronized void acknowledgeLoss() {
    lost = false;
  }

  @Override
  public String name() {
    return name;
  }

  @Override
  public long sizeBytes() {
    return disk().sizeBytes();
  }

  @Override
  public BlockSizes blockSizes() {
    return disk().blockSizes();
  }

  @Override
  public Set<DeviceFeature> features() {
    return disk().features();
  }

  @Override
  public void read(long offset, ByteBuffer into) throws IOException {
    execute(served -> served.read(offset, into));
  }

  @Override
  public void write(long offset, ByteBuffer from, Set<WriteOption> options) throws IOException {
    execute(served -> served.write(offset, from, options));
  }

  @Override
  public void flush() throws IOException {
    execute(served -> served.flush());
  }

  @Override
  public void discard(long offset, long length, Set<WriteOption> options) throws IOException {
    execute(served -> served.discard(offset, length, options));
  }

  @Override
  public void writeZeroes(long offset, long length, Set<WriteOption> options) throws IOException {
    execute(served -> served.writeZeroes(offset, length, options));
  }

  @Override
  public List<Extent> extents(long offset, long length) throws IOException {
    return served().extents(offset, length);
  }

  @Override
  public void close() throws IOException {
    disk().close();
  }
}
