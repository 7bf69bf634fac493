package io.mirrorctl.dlm.zookeeper;

import java.io.IOException;
import java.util.function.Consumer;
import org.apache.zookeeper.server.Request;
import org.apache.zookeeper.server.ZKDatabase;
import org.apache.zookeeper.server.persistence.FileTxnSnapLog;

/**
 * A ZooKeeper database that maintains the {@link LogWatermark}, and stops using its log after a
 * failed write. ZooKeeper would otherwise append further transactions behind a partial one, where
 * they cannot be read again.
 *
 * <p>Threading: ZooKeeper writes the log from one thread at a time.
 */
final class WatermarkedDatabase extends ZKDatabase {
  private final LogWatermark watermark;
  private final Consumer<IOException> onFailure;

  /** The last transaction that was appended since the last flush, or 0 if there is none. */
  private volatile long unflushed;

  private volatile boolean failed;

  WatermarkedDatabase(
      FileTxnSnapLog files, LogWatermark watermark, Consumer<IOException> onFailure) {
    super(files);
    this.watermark = watermark;
    this.onFailure = onFailure;
  }

  @Override
  public boolean append(Request request) throws IOException {
    checkUsable();
    try {
      boolean appended = super.append(request);
      if (appended) {
        unflushed = request.getHdr().getZxid();
      }
      return appended;
    } catch (IOException e) {
      throw fail(e);
    }
  }

  @Override
  public void commit() throws IOException {
    checkUsable();
    try {
      long zxid = unflushed;
      super.commit();
      unflushed = 0;
      if (zxid != 0) {
        watermark.raise(zxid);
      }
    } catch (IOException e) {
      throw fail(e);
    }
  }

  @Override
  public void rollLog() throws IOException {
    try {
      super.rollLog();
    } catch (IOException e) {
      throw fail(e);
    }
  }

  /** Removes transactions that the ensemble has never committed. */
  @Override
  public boolean truncateLog(long zxid) throws IOException {
    unflushed = 0;
    watermark.reset();
    return super.truncateLog(zxid);
  }

  private void checkUsable() throws IOException {
    if (failed) {
      throw new IOException("an earlier write to the transaction log has failed");
    }
  }

  private IOException fail(IOException failure) {
    failed = true;
    onFailure.accept(failure);
    return failure;
  }
}
