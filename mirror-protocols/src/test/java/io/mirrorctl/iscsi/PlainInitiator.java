package io.mirrorctl.iscsi;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.iscsi.RawInitiator.IncomingPdu;
import io.mirrorctl.iscsi.RawInitiator.OutgoingPdu;
import io.mirrorctl.net.Endpoint;
import java.io.Closeable;
import java.io.EOFException;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Supplier;

/** An initiator with one session to LUN 0, for tests of the layers behind iSCSI. */
public final class PlainInitiator implements Closeable {
  /** The target to which the initiator logs in. */
  public static final String TARGET = TestPortal.TARGET;

  /** The name with which the initiator logs in. */
  public static final String NAME = RawInitiator.NAME;

  private static final int ASYNC_MESSAGE = 0x32;
  private static final int BLOCK = 512;
  private static final int REGISTER = 0;
  private static final int RESERVE = 1;

  private final RawInitiator raw;
  private boolean retries;

  private PlainInitiator(RawInitiator raw) {
    this.raw = raw;
  }

  /** Logs in, always as the same initiator port. */
  public static PlainInitiator login(Endpoint portal) throws IOException {
    return login(portal, 1);
  }

  /** Logs in as one of many initiator ports. */
  public static PlainInitiator login(Endpoint portal, int isid) throws IOException {
    return login(portal, isid, TestChap.SECRET);
  }

  /** Logs in with another secret than that of {@link TestChap}. */
  public static PlainInitiator login(Endpoint portal, int isid, String secret) throws IOException {
    return new PlainInitiator(RawInitiator.loginWithChap(portal, isid, secret));
  }

  /** Attempts a login that skips the security stage, and returns the login status. */
  public static int loginStatusWithoutChap(Endpoint portal) throws IOException {
    try (RawInitiator raw = RawInitiator.connect(portal)) {
      return raw.tryLogin(1).u16(36);
    }
  }

  /** Attempts a login and disconnects. Returns the login status, such as 0x0301. */
  public static int loginStatus(Endpoint portal, int isid) throws IOException {
    return loginStatus(portal, isid, TestChap.SECRET);
  }

  /** Works like {@link #loginStatus(Endpoint, int)} with another secret. */
  public static int loginStatus(Endpoint portal, int isid, String secret) throws IOException {
    try (RawInitiator raw = RawInitiator.connect(portal)) {
      return raw.tryLoginWithChap(isid, secret).u16(36);
    }
  }

  /**
   * Sends a command and returns the response. Throws an exception if the target requests the end of
   * the session.
   */
  private IncomingPdu exchange(Supplier<OutgoingPdu> command) throws IOException {
    while (true) {
      OutgoingPdu message = command.get();
      raw.send(message);
      IncomingPdu answer = raw.nextResponse();
      if (answer.opcode() == ASYNC_MESSAGE) {
        throw new EOFException("the target ends the session");
      }
      assertThat(answer.tag()).isEqualTo(message.tag());
      boolean isUnitAttention =
          answer.opcode() == 0x21 && answer.u8(3) == 2 && answer.bytes()[4] == 6;
      boolean isBusy = answer.opcode() == 0x21 && answer.u8(3) == 8;
      if (!retries || !(isUnitAttention || isBusy)) {
        return answer;
      }
      LockSupport.parkNanos(isBusy ? TimeUnit.MILLISECONDS.toNanos(20) : 0);
    }
  }

  private static void check(IncomingPdu answer) throws IOException {
    if (answer.opcode() == 0x21 && answer.u8(3) != 0) {
      String sense = answer.u8(3) == 2 ? ", sense " + answer.sense() : "";
      throw new IOException("status %d%s".formatted(answer.u8(3), sense));
    }
  }

  /** Logs in as an initiator that retries commands that end with a unit attention or BUSY. */
  public static PlainInitiator loginWithRetries(Endpoint portal) throws IOException {
    PlainInitiator initiator = login(portal);
    initiator.retries = true;
    return initiator;
  }

  /** Sends TEST UNIT READY, which does not access any disk. */
  public void testReady() throws IOException {
    check(exchange(() -> raw.command("00 00000000 00").u8(1, 0x80)));
  }

  /** Fills a block durably (FUA). */
  public void write(int block, int content) throws IOException {
    write(block, content, 0x08);
  }

  /** Fills a block without FUA. */
  public void writeCached(int block, int content) throws IOException {
    write(block, content, 0);
  }

  private void write(int block, int content, int flags) throws IOException {
    byte[] data = new byte[BLOCK];
    Arrays.fill(data, (byte) content);
    send("2a %02x %08x 00 0001 00".formatted(flags, block), data);
  }

  /** Sends a command, given in hexadecimal, together with its data. */
  public void send(String cdb, byte[] data) throws IOException {
    check(exchange(() -> raw.command(cdb).u8(1, 0xa0).u32(20, data.length).data(data)));
  }

  /** Returns the unit's NAA identifier. */
  public long identifier() throws IOException {
    IncomingPdu answer = exchange(() -> raw.command("12 01 83 0200 00").u8(1, 0xc0).u32(20, 512));
    check(answer);
    ByteBuffer page = ByteBuffer.wrap(answer.bytes());
    int at = 4;
    while ((page.get(at + 1) & 0x3f) != 3) {
      at += 4 + Byte.toUnsignedInt(page.get(at + 3));
    }
    return page.getLong(at + 4);
  }

  /** Makes all earlier writes durable (SYNCHRONIZE CACHE). */
  public void flush() throws IOException {
    check(exchange(() -> raw.command("35 00 00000000 00 0000 00").u8(1, 0x80)));
  }

  /** Starts a SANITIZE that erases all blocks, and does not wait for its end. */
  public void startErasing() throws IOException {
    check(exchange(() -> raw.command("48 82 0000000000 0000 00").u8(1, 0x80)));
  }

  /** Returns the first byte of a block. */
  public int read(int block) throws IOException {
    IncomingPdu answer = exchange(() -> raw.read(block, 1));
    check(answer);
    return answer.bytes()[0];
  }

  /** Registers a key, and reserves the disk for the registered initiators. */
  public void reserve(long key) throws IOException {
    register(key);
    check(exchange(() -> out(RESERVE, key, 0)));
  }

  public void register(long key) throws IOException {
    check(exchange(() -> out(REGISTER, 0, key)));
  }

  private OutgoingPdu out(int action, long key, long newKey) {
    return raw.command("5f %02x 05 00000000 0018 00".formatted(action))
        .u8(1, 0xa0)
        .u32(20, 24)
        .data(ByteBuffer.allocate(24).putLong(key).putLong(newKey).array());
  }

  /** Returns all registered keys. */
  public List<Long> keys() throws IOException {
    return longs(0);
  }

  /** Returns the key of the reservation holder, or an empty list if there is no reservation. */
  public List<Long> holder() throws IOException {
    return longs(1).stream().limit(1).toList();
  }

  private List<Long> longs(int action) throws IOException {
    IncomingPdu answer =
        exchange(() ->
            raw.command("5e %02x 00 00000000 0100 00".formatted(action)).u8(1, 0xc0).u32(20, 256));
    check(answer);
    ByteBuffer data = ByteBuffer.wrap(answer.bytes());
    var found = new ArrayList<Long>();
    int end = 8 + data.getInt(4);
    for (int at = 8; at < end; at += 8) {
      found.add(data.getLong(at));
    }
    return found;
  }

  /** Ends the session with a logout, which {@link #close} omits. */
  public void logOut() throws IOException {
    assertThat(raw.exchange(raw.logout()).opcode()).isEqualTo(PduConstants.LOGOUT_RESPONSE);
  }

  @Override
  public void close() throws IOException {
    raw.close();
  }
}
