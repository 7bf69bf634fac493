package io.mirrorctl.nbd.server;

import com.google.common.io.ByteArrayDataOutput;
import com.google.common.io.ByteStreams;
import com.google.common.primitives.Bytes;
import io.mirrorctl.core.block.BlockSizes;
import io.mirrorctl.core.block.LocalFile;
import io.mirrorctl.nbd.NbdProtocolConstants;
import io.mirrorctl.nbd.PoolProtocol;
import io.mirrorctl.nbd.SharedAttachLock;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.List;
import java.util.UUID;

/** The replies to one option, collected so that they can be sent in a single write. */
final class NbdOptionReplyWriter {
  private final int option;
  private final ByteArrayDataOutput out = ByteStreams.newDataOutput();

  NbdOptionReplyWriter(int option) {
    this.option = option;
  }

  /** Returns the encoded replies. */
  ByteBuffer toBytes() {
    return ByteBuffer.wrap(out.toByteArray());
  }

  /** Returns the encoded replies, followed by one that may be large. */
  ByteBuffer reply(int type, byte[] data) {
    writeHeader(type, data.length);
    return ByteBuffer.wrap(Bytes.concat(out.toByteArray(), data));
  }

  NbdOptionReplyWriter ack() {
    writeHeader(NbdProtocolConstants.REP_ACK, 0);
    return this;
  }

  NbdOptionReplyWriter error(int type, String text) {
    byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
    writeHeader(type, bytes.length);
    out.write(bytes);
    return this;
  }

  NbdOptionReplyWriter server(Export export) {
    byte[] name = export.name().getBytes(StandardCharsets.UTF_8);
    byte[] description = export.description().getBytes(StandardCharsets.UTF_8);
    writeHeader(NbdProtocolConstants.REP_SERVER, Integer.BYTES + name.length + description.length);
    out.writeInt(name.length);
    out.write(name);
    out.write(description);
    return this;
  }

  NbdOptionReplyWriter context(int id, String name) {
    byte[] bytes = name.getBytes(StandardCharsets.UTF_8);
    writeHeader(NbdProtocolConstants.REP_META_CONTEXT, Integer.BYTES + bytes.length);
    out.writeInt(id);
    out.write(bytes);
    return this;
  }

  NbdOptionReplyWriter exportInfo(long size, int flags) {
    writeHeader(NbdProtocolConstants.REP_INFO, Short.BYTES + Long.BYTES + Short.BYTES);
    out.writeShort(NbdProtocolConstants.INFO_EXPORT);
    out.writeLong(size);
    out.writeShort(flags);
    return this;
  }

  NbdOptionReplyWriter blockSizes(BlockSizes sizes) {
    writeHeader(NbdProtocolConstants.REP_INFO, Short.BYTES + 3 * Integer.BYTES);
    out.writeShort(NbdProtocolConstants.INFO_BLOCK_SIZE);
    out.writeInt(sizes.minimum());
    out.writeInt(sizes.preferred());
    out.writeInt(sizes.maximum());
    return this;
  }

  NbdOptionReplyWriter storageId(UUID id) {
    writeHeader(NbdProtocolConstants.REP_STORAGE, 2 * Long.BYTES);
    out.writeLong(id.getMostSignificantBits());
    out.writeLong(id.getLeastSignificantBits());
    return this;
  }

  void pathFault(String text) {
    writeStringReply(NbdProtocolConstants.REP_PATH_FAULT, text);
  }

  void localSocket(Path path) {
    writeStringReply(NbdProtocolConstants.REP_LOCAL_SOCKET, path.toString());
  }

  void hostReport(String text) {
    writeStringReply(NbdProtocolConstants.REP_HOST_REPORT, text);
  }

  void neverWritten() {
    writeHeader(NbdProtocolConstants.REP_NEVER_WRITTEN, 0);
  }

  void failoverPart(String text) {
    writeStringReply(NbdProtocolConstants.REP_FAILOVER, text);
  }

  void sharingTerms(SharedAttachLock.Terms terms) {
    writeSharingReply(Math.toIntExact(terms.defaultIoTimeout().toMillis()), "");
  }

  @SuppressWarnings("EnumOrdinal") // The enum documents its ordinals as the wire format.
  void revocation(SharedAttachLock.Revocation outcome, List<String> hosts) {
    writeSharingReply(outcome.ordinal(), String.join("\n", hosts));
  }

  private void writeSharingReply(int number, String text) {
    byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
    int length = Math.min(bytes.length, NbdProtocolConstants.MAX_STRING);
    writeHeader(NbdProtocolConstants.REP_SHARING, Integer.BYTES + length);
    out.writeInt(number);
    out.write(bytes, 0, length);
  }

  void poolPart(byte[] bytes) {
    writeHeader(PoolProtocol.REP_POOL, bytes.length);
    out.write(bytes);
  }

  void tlsOnly() {
    writeHeader(NbdProtocolConstants.REP_TLS_ONLY, 0);
  }

  void plainClient(String description) {
    writeStringReply(NbdProtocolConstants.REP_PLAIN_CLIENT, description);
  }

  NbdOptionReplyWriter padding() {
    byte[] zeroes = new byte[NbdProtocolConstants.MAX_STRING];
    for (int sent = 0; sent < NbdProtocolConstants.PATH_TEST_BYTES; sent += zeroes.length) {
      writeHeader(NbdProtocolConstants.REP_PADDING, zeroes.length);
      out.write(zeroes);
    }
    return this;
  }

  private void writeStringReply(int type, String text) {
    byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
    int length = Math.min(bytes.length, NbdProtocolConstants.MAX_STRING);
    writeHeader(type, length);
    out.write(bytes, 0, length);
  }

  /** Adds an information reply that contains the export's name or description. */
  NbdOptionReplyWriter textInfo(int info, String text) {
    byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
    writeHeader(NbdProtocolConstants.REP_INFO, Short.BYTES + bytes.length);
    out.writeShort(info);
    out.write(bytes);
    return this;
  }

  void localFile(LocalFile file) {
    byte[] path = file.path().toString().getBytes(StandardCharsets.UTF_8);
    writeHeader(NbdProtocolConstants.REP_INFO, Short.BYTES + 2 * Long.BYTES + path.length);
    out.writeShort(NbdProtocolConstants.INFO_LOCAL_FILE);
    out.writeLong(file.fileSystem());
    out.writeLong(file.inode());
    out.write(path);
  }

  private void writeHeader(int type, int length) {
    out.writeLong(NbdProtocolConstants.OPTION_REPLY_MAGIC);
    out.writeInt(option);
    out.writeInt(type);
    out.writeInt(length);
  }
}
