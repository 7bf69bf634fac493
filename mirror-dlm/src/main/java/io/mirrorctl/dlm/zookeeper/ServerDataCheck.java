package io.mirrorctl.dlm.zookeeper;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.apache.zookeeper.server.util.ZxidUtils.getCounterFromZxid;
import static org.apache.zookeeper.server.util.ZxidUtils.getEpochFromZxid;

import com.google.common.primitives.Longs;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import java.io.FileNotFoundException;
import java.io.IOException;
import java.nio.file.AccessMode;
import java.nio.file.FileSystemException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.server.DataTree;
import org.apache.zookeeper.server.persistence.FileSnap;
import org.apache.zookeeper.server.persistence.FileTxnSnapLog;
import org.apache.zookeeper.server.persistence.TxnLog.TxnIterator;
import org.apache.zookeeper.server.persistence.Util;
import org.apache.zookeeper.server.quorum.QuorumPeer;
import org.apache.zookeeper.txn.TxnHeader;

/**
 * The check that decides whether a stopped server still has everything that it has acknowledged. It
 * loads the data as ZooKeeper does, and also finds losses that ZooKeeper accepts silently.
 *
 * <p>A power failure can leave a partial snapshot or a partial last transaction on every server.
 * Neither counts as damage, as long as the logs hold all flushed transactions.
 */
final class ServerDataCheck {
  private static final String TEMPORARY_SUFFIX = ".tmp";
  private static final String GAP = "the log lacks the transactions between 0x%x and 0x%x";

  private final ServerDataDirectory data;
  private final FileTxnSnapLog files;
  private final DataTree tree = new DataTree();
  private final Map<Long, Integer> sessions = new HashMap<>();

  private ServerDataCheck(ServerDataDirectory data) throws IOException {
    this.data = data;
    files =
        new FileTxnSnapLog(
            data.logs().toAbsolutePath().getParent().toFile(),
            data.snapshots().toAbsolutePath().getParent().toFile());
  }

  /**
   * Returns a description of the damage, or empty if the server may use its data.
   *
   * @throws IOException if the data cannot be checked, for example because of missing permissions
   *     or because {@code dataDir} and {@code dataLogDir} do not match the files
   */
  static Optional<String> findDamage(ServerDataDirectory data) throws IOException {
    if (data.isOutdated()) {
      return Optional.of("the ensemble may have continued with another server in its place");
    }
    // ZooKeeper skips a snapshot that it cannot open, which would look like damage.
    for (Path directory : data.directories()) {
      for (Path file : ServerDataDirectory.filesIn(directory)) {
        file.getFileSystem().provider().checkAccess(file, AccessMode.READ);
      }
    }
    var check = new ServerDataCheck(data);
    try {
      check.verify();
      return Optional.empty();
    } catch (FileSystemException | FileNotFoundException e) {
      throw e;
    } catch (IOException | KeeperException | RuntimeException e) {
      return Optional.of(EnsembleDiagnosis.rootCauseMessage(e));
    } finally {
      check.tree.shutdownWatcher();
      check.files.close();
    }
  }

  private void verify() throws IOException, KeeperException {
    long snapshot = new FileSnap(data.snapshots().toFile()).deserialize(tree, sessions);
    require(
        snapshot >= 0 || (files.getLastLoggedZxid() < 0 && !data.hasJoined()),
        "there is no valid snapshot");
    long last = snapshot < 0 ? 0 : replayLogs(snapshot);
    long flushed = new LogWatermark(data).read();
    require(last >= flushed, "the log ends at transaction 0x%x instead of 0x%x", last, flushed);
    verifyEpochs(last);
  }

  /** Applies the transactions that follow the snapshot, and returns the ID of the last one. */
  private long replayLogs(long snapshot) throws IOException, KeeperException {
    long newestSnapshot = newestSnapshot();
    boolean coversNewestSnapshot = newestSnapshot <= snapshot;
    boolean digestMatched = true;
    Optional<String> suspectedGap = Optional.empty();
    long last = snapshot;
    try (TxnIterator log = files.readTxnLog(snapshot + 1)) {
      for (boolean more = log.getHeader() != null; more; more = log.next()) {
        TxnHeader header = log.getHeader();
        long zxid = header.getZxid();
        files.processTransaction(header, tree, sessions, log.getTxn());
        boolean digestMatches = tree.compareDigest(header, log.getTxn(), log.getDigest());
        if (zxid > last + 1) {
          require(getCounterFromZxid(zxid) == 1, GAP, last, zxid);
          // The IDs do not show where an epoch has ended, but the digest of the data does.
          if (digestMatched && !digestMatches) {
            suspectedGap = Optional.of(GAP.formatted(last, zxid));
          }
        }
        // A leader's snapshot can be ahead of its ID, and then differs until the log catches up.
        if (digestMatches && log.getDigest() != null) {
          suspectedGap = Optional.empty();
        }
        coversNewestSnapshot |= zxid == newestSnapshot;
        digestMatched = digestMatches;
        last = Math.max(last, zxid);
      }
    }
    if (suspectedGap.isPresent()) {
      throw new IOException(suspectedGap.get());
    }
    require(
        coversNewestSnapshot,
        "snapshot.%x is invalid, and the logs cannot replace it",
        newestSnapshot);
    return last;
  }

  /** Returns the ID in the name of the newest snapshot, whether or not that snapshot is valid. */
  private long newestSnapshot() throws IOException {
    return ServerDataDirectory.filesIn(data.snapshots()).stream()
        .map(file -> file.getFileName().toString())
        .filter(name -> !name.endsWith(TEMPORARY_SUFFIX))
        .mapToLong(name -> Util.getZxidFromName(name, FileSnap.SNAPSHOT_FILE_PREFIX))
        .max()
        .orElse(-1);
  }

  private void verifyEpochs(long lastZxid) throws IOException {
    String name = QuorumPeer.CURRENT_EPOCH_FILENAME;
    long current = readEpoch(name);
    if (current < getEpochFromZxid(lastZxid) && Files.exists(data.snapshots().resolve(name))) {
      current = readEpoch(name + TEMPORARY_SUFFIX); // ZooKeeper completes an interrupted update.
    }
    require(current >= getEpochFromZxid(lastZxid), "%s is missing or older than the data", name);
    require(
        readEpoch(QuorumPeer.ACCEPTED_EPOCH_FILENAME) >= current,
        "%s is missing or older than %s",
        QuorumPeer.ACCEPTED_EPOCH_FILENAME,
        name);
  }

  /** Returns the number in an epoch file, or 0 if the file is missing. */
  private long readEpoch(String name) throws IOException {
    Path file = data.snapshots().resolve(name);
    if (!Files.exists(file)) {
      return 0;
    }
    String line = new String(SizeLimitedFileIo.read(file), US_ASCII).lines().findFirst().orElse("");
    return Optional.ofNullable(Longs.tryParse(line))
        .orElseThrow(() -> new IOException(name + " does not contain a number"));
  }

  @SuppressWarnings("AnnotateFormatMethod")
  private static void require(boolean intact, String damage, Object... arguments)
      throws IOException {
    if (!intact) {
      throw new IOException(damage.formatted(arguments));
    }
  }
}
