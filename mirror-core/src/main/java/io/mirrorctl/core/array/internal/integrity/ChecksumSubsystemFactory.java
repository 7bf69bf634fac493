package io.mirrorctl.core.array.internal.integrity;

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
  // All arrays of the process share both budgets. A MiB of pages covers almost a GiB of data.
  private static final long CACHE_BYTES = Runtime.getRuntime().maxMemory() / 8;
  private static final MemoryBudget CACHED_PAGES = new MemoryBudget(CACHE_BYTES);
  private static final MemoryBudget UNSTORED_CHECKSUMS =
      new MemoryBudget(Runtime.getRuntime().maxMemory() / 16);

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
    long cacheBytes = cluster.isShared() ? Math.min(4 << 20, CACHE_BYTES / 16) : CACHE_BYTES;
    var table = new ChecksumTable(area, UNSTORED_CHECKSUMS, CACHED_PAGES, cacheBytes);
    var readCache = new ReadChecksumCache(table::area, CACHED_PAGES, env.ticker());
    var storage =
        new ChecksumStorage(uuid, members, gate, writes, bitmap, identityMonitor, env, table::area);
    var pageLock = new ReentrantReadWriteLock();
    var lookup =
        new ChecksumLookup(members, writes, bitmap, cluster, table, storage, pageLock.readLock());
    var soleWriter = new SoleWriterChecksums(table, readCache, lookup, bitmap);
    readCache.keepFreshWhile(soleWriter::isOnlyWriterOf);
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
            lookup,
            readCache,
            new LocklessMirrorComparison(members, gate, env.io())),
        new ChecksumVerifier(
            access, members, gate, writes, bitmap, cluster, copyReader, lookup, corruptionReporter),
        soleWriter);
  }
}
