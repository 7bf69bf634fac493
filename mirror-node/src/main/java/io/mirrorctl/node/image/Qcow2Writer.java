package io.mirrorctl.node.image;

import static io.mirrorctl.node.daemon.VolumeCopy.ExportChanges.CLUSTER_BYTES;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.mirrorctl.core.copy.ImageSink;
import io.mirrorctl.core.format.BlankDiskScanner;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Optional;

/**
 * Encodes the pieces of an image as a qcow2 file; see docs/reference/formats.md. The same clusters
 * always result in the same file, however they are divided into pieces.
 *
 * <p>A cluster that no piece touches is left to the backing file. In any other cluster, the bytes
 * that no piece covers are zeroes. Only the L1 table stays in memory, with 256 KiB for each TiB.
 *
 * <p>Threading: one thread at a time.
 */
final class Qcow2Writer implements ImageSink {
  private static final int MAGIC = 0x514649fb;
  private static final int VERSION = 3;
  private static final int HEADER_BYTES = 104;
  private static final int BACKING_NAME_FIELD = 8;
  private static final int TABLE_ENTRIES = CLUSTER_BYTES / Long.BYTES;
  private static final int REFCOUNTS_PER_BLOCK = CLUSTER_BYTES / Short.BYTES;

  /** Marks an entry whose cluster has a reference count of exactly 1. */
  private static final long COPIED = 1L << 63;

  private static final byte[] ZEROES = new byte[CLUSTER_BYTES];

  private final ExportFile file;
  private final long diskBytes;
  private final BackupName name;
  private final Optional<BackupName> backing;
  private final int l1Entries;
  private final ByteBuffer l1Table;
  private final ByteBuffer l2Table = ByteBuffer.allocate(CLUSTER_BYTES);
  private final ByteBuffer cluster = ByteBuffer.allocate(CLUSTER_BYTES);
  private final ByteBuffer output = ByteBuffer.allocate(MAX_PIECE_BYTES);

  /** The number of the disk's cluster that is being assembled, or -1 before the first piece. */
  private long current = -1;

  private long endOfPieces;

  /** The length of the file, including the header and the buffered output. */
  private long fileBytes = CLUSTER_BYTES;

  Qcow2Writer(ExportFile file, long diskBytes, BackupName name, Optional<BackupName> backing) {
    this.file = file;
    this.diskBytes = diskBytes;
    this.name = name;
    this.backing = backing;
    l1Entries = Math.toIntExact(Math.ceilDiv(diskBytes, (long) TABLE_ENTRIES * CLUSTER_BYTES));
    l1Table = newTable(l1Entries);
  }

  private static ByteBuffer newTable(int entries) {
    return ByteBuffer.allocate(Math.ceilDiv(entries, TABLE_ENTRIES) * CLUSTER_BYTES);
  }

  @Override
  public void accept(long offset, ByteBuffer data) throws IOException {
    if (!data.hasRemaining()) {
      return;
    }
    if (offset < endOfPieces || offset > diskBytes - data.remaining()) {
      throw new IOException(
          "the piece at offset %d is out of order or outside the snapshot".formatted(offset));
    }
    endOfPieces = offset + data.remaining();
    for (long at = offset; at < endOfPieces; ) {
      moveTo(at / CLUSTER_BYTES);
      int start = (int) (at % CLUSTER_BYTES);
      int length = (int) Math.min(CLUSTER_BYTES - start, endOfPieces - at);
      cluster.put(start, data, data.position() + (int) (at - offset), length);
      at += length;
    }
  }

  /** Stores the current cluster and its L2 table, unless the next cluster still needs them. */
  private void moveTo(long next) throws IOException {
    if (current >= 0 && next != current) {
      storeCluster();
      if (next / TABLE_ENTRIES != current / TABLE_ENTRIES && !BlankDiskScanner.isZero(l2Table)) {
        l1Table.putLong((int) (current / TABLE_ENTRIES) * Long.BYTES, append(l2Table) | COPIED);
        l2Table.put(0, ZEROES);
      }
    }
    current = next;
  }

  private void storeCluster() throws IOException {
    int entry = (int) (current % TABLE_ENTRIES) * Long.BYTES;
    if (!BlankDiskScanner.isZero(cluster)) {
      l2Table.putLong(entry, append(cluster) | COPIED);
      cluster.put(0, ZEROES);
    } else if (backing.isPresent()) {
      l2Table.putLong(entry, Qcow2Layout.READS_AS_ZEROES);
    }
  }

  /** Appends a whole buffer, regardless of its position, and returns its offset in the file. */
  private long append(ByteBuffer clusters) throws IOException {
    long start = fileBytes;
    for (int at = 0; at < clusters.capacity(); at += CLUSTER_BYTES) {
      output.put(clusters.slice(at, CLUSTER_BYTES));
      fileBytes += CLUSTER_BYTES;
      if (!output.hasRemaining()) {
        writeOutput();
      }
    }
    return start;
  }

  private void writeOutput() throws IOException {
    output.flip();
    file.accept(fileBytes - output.remaining(), output);
    output.clear();
  }

  /** Writes the tables and the header, and returns the length of the file. */
  long finish() throws IOException {
    moveTo(Long.MAX_VALUE);
    long l1Offset = append(l1Table);
    ByteBuffer refcountTable = appendRefcountBlocks();
    long refcountOffset = append(refcountTable);
    writeOutput();
    file.accept(0, header(l1Offset, refcountOffset, refcountTable.capacity() / CLUSTER_BYTES));
    return fileBytes;
  }

  /** Gives each cluster one reference, and returns the table that must end the file. */
  private ByteBuffer appendRefcountBlocks() throws IOException {
    // The blocks also count themselves and their table.
    int blocks = 0;
    long clusters;
    do {
      blocks++;
      clusters = fileBytes / CLUSTER_BYTES + blocks + Math.ceilDiv(blocks, TABLE_ENTRIES);
    } while (clusters > (long) blocks * REFCOUNTS_PER_BLOCK);
    ByteBuffer table = newTable(blocks);
    ByteBuffer block = ByteBuffer.allocate(CLUSTER_BYTES);
    for (int index = 0; index < blocks; index++) {
      for (block.clear(); block.hasRemaining(); clusters--) {
        block.putShort((short) (clusters > 0 ? 1 : 0));
      }
      table.putLong(append(block));
    }
    return table;
  }

  private ByteBuffer header(long l1Offset, long refcountOffset, int refcountClusters) {
    ByteBuffer header =
        ByteBuffer.allocate(CLUSTER_BYTES)
            .putInt(MAGIC)
            .putInt(VERSION)
            .putLong(0) // The offset and the length of the backing file's name are set below.
            .putInt(0)
            .putInt(Integer.numberOfTrailingZeros(CLUSTER_BYTES))
            .putLong(diskBytes)
            .putInt(0) // The file is not encrypted.
            .putInt(l1Entries)
            .putLong(l1Offset)
            .putLong(refcountOffset)
            .putInt(refcountClusters)
            .position(HEADER_BYTES - 2 * Integer.BYTES) // It has no snapshots and no feature bits.
            .putInt(Integer.numberOfTrailingZeros(Short.SIZE))
            .putInt(HEADER_BYTES);
    putExtension(header, Qcow2Layout.BACKUP_NAME, name.fileName());
    if (backing.isPresent()) {
      putExtension(header, Qcow2Layout.BACKING_FORMAT, "qcow2");
      header.putLong(0); // This ends the extensions.
      byte[] text = backing.get().fileName().getBytes(UTF_8);
      header
          .putLong(BACKING_NAME_FIELD, header.position())
          .putInt(BACKING_NAME_FIELD + Long.BYTES, text.length)
          .put(text);
    }
    return header.clear();
  }

  private static void putExtension(ByteBuffer header, int type, String value) {
    byte[] text = value.getBytes(UTF_8);
    header.putInt(type).putInt(text.length).put(text);
    header.position(Math.ceilDiv(header.position(), Long.BYTES) * Long.BYTES);
  }
}
