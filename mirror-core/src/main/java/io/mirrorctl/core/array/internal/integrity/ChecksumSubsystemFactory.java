package io.mirrorctl.core.array.internal.integrity;

import com.google.common.base.Ticker;
import io.mirrorctl.core.array.ClusterPort;
import io.mirrorctl.core.array.internal.integrity.ChecksumVerifier.CorruptionReporter;
import io.mirrorctl.core.array.internal.io.MemberWriteDispatcher;
import io.mirrorctl.core.array.internal.membership.ArrayAccessMode;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.metadata.BitmapSlotStorage;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;
import io.mirrorctl.core.checksum.ChecksumTable;
import io.mirrorctl.core.checksum.MemoryBudget;
import io.mirrorctl.core.checksum.ReadChecksumCache;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.ChecksumArea;
import java.util.UUID;
import java.util.concurrent.locks.ReentrantReadWriteLock;

/**
 * A factory that creates the {@link ChecksumSubsystem} of an array each time the array's checksums
 * are turned on.
 */
public final class ChecksumSubsystemFactory {
  /**
   * The size of each of the two budgets that all arrays of the process share: 64 MiB or one
   * sixteenth of the maximum heap size, whichever is smaller. With the maximum budget, the caches
   * cover 67 GB of data.
   */
  private static final long BUDGET_BYTES =
      Math.min(64 << 20, Runtime.getRuntime().maxMemory() / 16);

  private static final MemoryBudget UNSTORED_CHECKSUMS = new MemoryBudget(BUDGET_BYTES);
  private static final MemoryBudget CACHED_PAGES = new MemoryBudget(BUDGET_BYTES);

  private final ArrayAccessMode access;
  private final UUID uuid;
  private final MemberSetManager members;
  private final MemberIoQuiesceGate gate;
  private final MemberWriteDispatcher writes;
  private final WriteIntentBitmap bitmap;
  private final BitmapSlotStorage slotStorage;
  private final DiskIdentityMonitor identityMonitor;
  private final ClusterPort cluster;
  private final Env env;
  private final MemberRangeBuffers.Reader copyReader;

  public ChecksumSubsystemFactory(
      ArrayAccessMode access,
      UUID uuid,
      MemberSetManager members,
      MemberIoQuiesceGate gate,
      MemberWriteDispatcher writes,
      WriteIntentBitmap bitmap,
      BitmapSlotStorage slotStorage,
      DiskIdentityMonitor identityMonitor,
      ClusterPort cluster,
      Env env,
      MemberRangeBuffers.Reader copyReader) {
    this.access = access;
    this.uuid = uuid;
    this.members = members;
    this.gate = gate;
    this.writes = writes;
    this.bitmap = bitmap;
    this.slotStorage = slotStorage;
    this.identityMonitor = identityMonitor;
    this.cluster = cluster;
    this.env = env;
    this.copyReader = copyReader;
  }

  /** Creates the components for a checksum area, with no page marked as outdated. */
  ChecksumSubsystem create(ChecksumArea area, CorruptionReporter corruptionReporter) {
    // A shared array uses most of the cache budget for read hints. The rest caches pages while this
    // node holds the permit to copy data.
    long cacheBytes = cluster.isShared() ? BUDGET_BYTES / 16 : BUDGET_BYTES;
    Ticker ticker = env.ticker();
    var readCache = new ReadChecksumCache(area.valuesPerPage(), CACHED_PAGES, ticker);
    var table = new ChecksumTable(area, UNSTORED_CHECKSUMS, CACHED_PAGES, cacheBytes);
    var storage =
        new ChecksumStorage(uuid, members, gate, writes, bitmap, identityMonitor, env, table::area);
    var pageLock = new ReentrantReadWriteLock();
    var lookup =
        new ChecksumLookup(
            members, writes, bitmap, cluster, env, table, storage, pageLock.readLock());
    return new ChecksumSubsystem(
        table,
        storage,
        new ChecksumWriter(
            access,
            members,
            writes,
            bitmap,
            slotStorage,
            cluster,
            env,
            table,
            storage,
            pageLock.writeLock(),
            readCache::evict),
        lookup,
        new ChecksumCoverageTracker(cluster.slot(), table, storage, readCache),
        new ClusteredReadVerifier(
            table,
            storage,
            readCache,
            new LocklessMirrorComparison(members, gate, env.io()),
            new ChecksumPageReadThrottle(ticker)),
        new ChecksumVerifier(
            access, members, gate, writes, bitmap, cluster, copyReader, lookup, corruptionReporter),
        new SoleWriterChecksums(table, readCache, lookup, bitmap));
  }
}
