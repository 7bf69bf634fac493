package io.mirrorctl.nbd;

import static org.assertj.core.api.Assertions.assertThat;

import com.google.common.io.ByteArrayDataOutput;
import com.google.common.io.ByteSource;
import com.google.common.io.ByteStreams;
import io.mirrorctl.net.Endpoint;
import java.io.Closeable;
import java.io.EOFException;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.ByteChannel;
import java.nio.channels.SocketChannel;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.Callable;
import javax.net.ssl.SSLContext;
import tlschannel.ClientTlsChannel;
import tlschannel.TlsChannel;

/**
 * An NBD client that sends exactly the bytes that a test specifies, valid or not, and exposes the
 * replies.
 */
public final class RawClient implements Closeable {
  public static final int BOTH_FLAGS =
      NbdProtocolConstants.FLAG_C_FIXED_NEWSTYLE | NbdProtocolConstants.FLAG_C_NO_ZEROES;

  private final SocketChannel socket;
  private ByteChannel stream;
  private TlsChannel tls;

  private RawClient(SocketChannel socket) {
    this.socket = socket;
    this.stream = socket;
  }

  /** Connects without reading anything. */
  public static RawClient connect(Endpoint address) throws IOException {
    return new RawClient(
        switch (address) {
          case Endpoint.Unix unix -> SocketChannel.open(UnixDomainSocketAddress.of(unix.path()));
          case Endpoint.Tcp tcp ->
              SocketChannel.open(new InetSocketAddress(tcp.host(), tcp.port()));
        });
  }

  /** Connects and exchanges flags. */
  public static RawClient greeted(Endpoint address) throws IOException {
    RawClient client = connect(address);
    client.greeting();
    client.send(out -> out.writeInt(BOTH_FLAGS));
    return client;
  }

  /** Connects and enters the transmission phase. */
  public static RawClient onExport(Endpoint address, String export, boolean structured)
      throws IOException {
    RawClient client = greeted(address);
    if (structured) {
      assertThat(client.option(NbdProtocolConstants.OPT_STRUCTURED_REPLY))
          .isEqualTo(NbdProtocolConstants.REP_ACK);
      client.meta(
          NbdProtocolConstants.OPT_SET_META_CONTEXT,
          export,
          NbdProtocolConstants.CONTEXT_BASE_ALLOCATION);
    }
    assertThat(client.go(export).getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
    return client;
  }

  public interface Content {
    void write(ByteArrayDataOutput out);
  }

  /**
   * Returns a client that completed the handshake within its time limit, which a busy machine can
   * miss.
   */
  public static RawClient retryHandshake(Callable<RawClient> handshake) throws Exception {
    while (true) {
      try {
        return handshake.call();
      } catch (IOException tooLate) {
        // The server has closed the connection.
      }
    }
  }

  /**
   * Returns a client that is refused the export for now, because an earlier client may still write
   * to it.
   */
  public static RawClient refused(Endpoint address, String export, String why) throws Exception {
    return retryHandshake(() -> {
      RawClient client = greeted(address);
      OptionReply refusal = client.go(export).getLast();
      assertThat(refusal.type()).isEqualTo(NbdProtocolConstants.REP_ERR_POLICY);
      assertThat(refusal.text()).contains(export, why);
      return client;
    });
  }

  public static byte[] bytes(Content content) {
    ByteArrayDataOutput out = ByteStreams.newDataOutput();
    content.write(out);
    return out.toByteArray();
  }

  public void send(Content content) throws IOException {
    send(bytes(content));
  }

  public void send(byte[] bytes) throws IOException {
    ByteBuffer buffer = ByteBuffer.wrap(bytes);
    while (buffer.hasRemaining()) {
      stream.write(buffer);
    }
  }

  /** Closes this side of the stream. */
  public void shutdownOutput() throws IOException {
    socket.shutdownOutput();
  }

  public ByteBuffer receive(int bytes) throws IOException {
    return ByteBuffer.wrap(receiveBytes(bytes));
  }

  public byte[] receiveBytes(int bytes) throws IOException {
    byte[] received = new byte[bytes];
    ByteBuffer buffer = ByteBuffer.wrap(received);
    while (buffer.hasRemaining()) {
      if (stream.read(buffer) < 0) {
        throw new EOFException("closed after %d of %d bytes".formatted(buffer.position(), bytes));
      }
    }
    return received;
  }

  /** Reads until the stream ends or is reset. */
  public byte[] receiveAll() throws IOException {
    var out = ByteStreams.newDataOutput();
    ByteBuffer buffer = ByteBuffer.allocate(8192);
    try {
      while (stream.read(buffer.clear()) >= 0) {
        out.write(buffer.array(), 0, buffer.position());
      }
    } catch (IOException e) {
      assertThat(e.getMessage()).containsAnyOf("reset", "Broken pipe");
    }
    return out.toByteArray();
  }

  public void assertClosed() throws IOException {
    assertThat(receiveAll()).isEmpty();
  }

  /** Performs the TLS handshake, after the server has agreed to TLS. */
  public void startTls(SSLContext context) throws IOException {
    tls = ClientTlsChannel.newBuilder(socket, context).build();
    tls.handshake();
    stream = tls;
  }

  /** Starts a renegotiation with the next bytes, as TLS 1.2 allows. */
  public void renegotiateTls() throws IOException {
    tls.getSslEngine().beginHandshake();
  }

  /** Closes the outgoing TLS stream. Data that still arrives is not decrypted. */
  public void endTls() throws IOException {
    tls.shutdown();
    stream = socket;
  }

  // ---- Handshake

  public void greeting() throws IOException {
    ByteBuffer greeting = receive(18);
    assertThat(greeting.getLong()).isEqualTo(NbdProtocolConstants.INIT_MAGIC);
    assertThat(greeting.getLong()).isEqualTo(NbdProtocolConstants.OPTION_MAGIC);
    assertThat(greeting.getShort()).isEqualTo((short) 3);
  }

  public record OptionReply(int option, int type, ByteSource data) {
    public ByteBuffer buffer() {
      return bufferOf(data);
    }

    public String text() {
      return StandardCharsets.UTF_8.decode(buffer()).toString();
    }
  }

  private static ByteBuffer bufferOf(ByteSource data) {
    try {
      return ByteBuffer.wrap(data.read());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  public OptionReply optionReply() throws IOException {
    ByteBuffer header = receive(NbdProtocolConstants.OPTION_REPLY_HEADER_BYTES);
    assertThat(header.getLong()).isEqualTo(NbdProtocolConstants.OPTION_REPLY_MAGIC);
    int option = header.getInt();
    int type = header.getInt();
    return new OptionReply(option, type, ByteSource.wrap(receiveBytes(header.getInt())));
  }

  /** Returns all replies to an option, with the final one last. */
  public List<OptionReply> optionReplies(int option) throws IOException {
    List<OptionReply> replies = new ArrayList<>();
    do {
      OptionReply reply = optionReply();
      assertThat(reply.option()).isEqualTo(option);
      replies.add(reply);
    } while (replies.getLast().type() > NbdProtocolConstants.REP_ACK);
    return replies;
  }

  public void sendOption(int option, byte[] data) throws IOException {
    send(out -> {
      out.writeLong(NbdProtocolConstants.OPTION_MAGIC);
      out.writeInt(option);
      out.writeInt(data.length);
      out.write(data);
    });
  }

  public List<OptionReply> option(int option, byte[] data) throws IOException {
    sendOption(option, data);
    return optionReplies(option);
  }

  /** Sends an option without data, and returns the type of its only reply. */
  public int option(int option) throws IOException {
    List<OptionReply> replies = option(option, new byte[0]);
    assertThat(replies).hasSize(1);
    return replies.getFirst().type();
  }

  public static byte[] goData(String export, int... wanted) {
    return bytes(out -> {
      string(out, export);
      out.writeShort(wanted.length);
      Arrays.stream(wanted).forEach(out::writeShort);
    });
  }

  /** Sends the GO option with a request for the block sizes. */
  public List<OptionReply> go(String export) throws IOException {
    return option(
        NbdProtocolConstants.OPT_GO, goData(export, NbdProtocolConstants.INFO_BLOCK_SIZE));
  }

  /** Returns the IDs and names of the contexts in the replies, such as "1 base:allocation". */
  public List<String> meta(int option, String export, String... queries) throws IOException {
    List<OptionReply> replies =
        option(
            option,
            bytes(out -> {
              string(out, export);
              out.writeInt(queries.length);
              Arrays.stream(queries).forEach(query -> string(out, query));
            }));
    assertThat(replies.getLast().type()).isEqualTo(NbdProtocolConstants.REP_ACK);
    return replies.stream()
        .limit(replies.size() - 1)
        .map(reply -> reply.buffer().getInt() + " " + reply.text().substring(4))
        .toList();
  }

  public static void string(ByteArrayDataOutput out, String text) {
    byte[] bytes = text.getBytes(StandardCharsets.UTF_8);
    out.writeInt(bytes.length);
    out.write(bytes);
  }

  // ---- Transmission

  public static byte[] request(int flags, int type, long cookie, long offset, long length) {
    return bytes(out -> {
      out.writeInt(NbdProtocolConstants.REQUEST_MAGIC);
      out.writeShort(flags);
      out.writeShort(type);
      out.writeLong(cookie);
      out.writeLong(offset);
      out.writeInt((int) length);
    });
  }

  /** Encodes a request for a session that has negotiated extended headers. */
  public static byte[] extendedRequest(int flags, int type, long cookie, long offset, long length) {
    return bytes(out -> {
      out.writeInt(NbdProtocolConstants.EXTENDED_REQUEST_MAGIC);
      out.writeShort(flags);
      out.writeShort(type);
      out.writeLong(cookie);
      out.writeLong(offset);
      out.writeLong(length);
    });
  }

  public void sendRequest(int flags, int type, long cookie, long offset, long length)
      throws IOException {
    send(request(flags, type, cookie, offset, length));
  }

  public void sendWrite(int flags, long cookie, long offset, byte[] data) throws IOException {
    sendRequest(flags, NbdProtocolConstants.CMD_WRITE, cookie, offset, data.length);
    send(data);
  }

  /** Reads a simple reply without data, and returns its error. */
  public int simpleReply(long cookie) throws IOException {
    ByteBuffer reply = receive(NbdProtocolConstants.SIMPLE_REPLY_BYTES);
    assertThat(reply.getInt()).isEqualTo(NbdProtocolConstants.SIMPLE_REPLY_MAGIC);
    int error = reply.getInt();
    assertThat(reply.getLong()).isEqualTo(cookie);
    return error;
  }

  /** A chunk of a structured reply, or a simple reply represented as the only chunk. */
  public record Chunk(boolean simple, int flags, int type, long cookie, ByteSource data) {
    public boolean isLast() {
      return simple || (flags & NbdProtocolConstants.REPLY_FLAG_DONE) != 0;
    }

    public int error() {
      return simple || type == NbdProtocolConstants.REPLY_TYPE_ERROR ? buffer().getInt() : 0;
    }

    public String errorText() {
      ByteBuffer text = buffer().position(4);
      assertThat(text.getShort()).isEqualTo((short) text.remaining());
      return StandardCharsets.UTF_8.decode(text).toString();
    }

    public ByteBuffer buffer() {
      return bufferOf(data);
    }
  }

  public Chunk chunk() throws IOException {
    int magic = receive(4).getInt();
    if (magic == NbdProtocolConstants.SIMPLE_REPLY_MAGIC) {
      ByteSource error = ByteSource.wrap(receiveBytes(4));
      return new Chunk(true, 0, 0, receive(8).getLong(), error);
    }
    assertThat(magic).isEqualTo(NbdProtocolConstants.STRUCTURED_REPLY_MAGIC);
    ByteBuffer header = receive(16);
    int flags = Short.toUnsignedInt(header.getShort());
    int type = Short.toUnsignedInt(header.getShort());
    long cookie = header.getLong();
    return new Chunk(false, flags, type, cookie, ByteSource.wrap(receiveBytes(header.getInt())));
  }

  /** Reads a chunk with an extended header, which must repeat the request's offset. */
  public Chunk extendedChunk(long offset) throws IOException {
    ByteBuffer header = receive(NbdProtocolConstants.EXTENDED_REPLY_BYTES);
    assertThat(header.getInt()).isEqualTo(NbdProtocolConstants.EXTENDED_REPLY_MAGIC);
    int flags = Short.toUnsignedInt(header.getShort());
    int type = Short.toUnsignedInt(header.getShort());
    long cookie = header.getLong();
    assertThat(header.getLong()).isEqualTo(offset);
    byte[] data = receiveBytes((int) header.getLong());
    return new Chunk(false, flags, type, cookie, ByteSource.wrap(data));
  }

  /** Returns the error of a request from its single reply, in any format, or 0 on success. */
  public int error(long cookie) throws IOException {
    Chunk chunk = chunk();
    assertThat(chunk.cookie()).isEqualTo(cookie);
    assertThat(chunk.isLast()).isTrue();
    return chunk.error();
  }

  /**
   * Performs a read, and assembles all chunks of its reply. The request must be the only one in
   * flight.
   */
  public byte[] structuredRead(long offset, int length) throws IOException {
    sendRequest(0, NbdProtocolConstants.CMD_READ, 77, offset, length);
    byte[] data = new byte[length];
    Arrays.fill(data, (byte) 0xee);
    int covered = 0;
    Chunk chunk;
    do {
      chunk = chunk();
      ByteBuffer content = chunk.buffer();
      if (chunk.type() == NbdProtocolConstants.REPLY_TYPE_OFFSET_DATA) {
        int at = (int) (content.getLong() - offset);
        covered += content.remaining();
        content.get(data, at, content.remaining());
      } else if (chunk.type() == NbdProtocolConstants.REPLY_TYPE_OFFSET_HOLE) {
        int at = (int) (content.getLong() - offset);
        int hole = content.getInt();
        covered += hole;
        Arrays.fill(data, at, at + hole, (byte) 0);
      } else {
        assertThat(chunk.type()).isEqualTo(NbdProtocolConstants.REPLY_TYPE_NONE);
      }
    } while (!chunk.isLast());
    assertThat(covered).isEqualTo(length);
    return data;
  }

  public byte[] simpleRead(long offset, int length) throws IOException {
    sendRequest(0, NbdProtocolConstants.CMD_READ, 78, offset, length);
    assertThat(simpleReply(78)).isZero();
    return receiveBytes(length);
  }

  @Override
  public void close() throws IOException {
    socket.close();
  }
}
