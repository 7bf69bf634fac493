package io.mirrorctl.core.bitmap;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.core.format.BitmapGeometry;
import io.mirrorctl.core.format.BitmapHeader;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.util.ArrayList;
import java.util.List;
import java.util.OptionalLong;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * A fake bitmap slot on one disk, which logs the requests that it receives and behaves as the test
 * instructs.
 */
class FakeSlotStorage implements BitmapStorage {
  /** A hook that runs in the middle of a page write or a flush. */
  interface Hook {
    void run() throws IOException;
  }

  /** The requests received, in order, such as {@code write 0 2} and {@code flush}. */
  final List<String> log = new CopyOnWriteArrayList<>();

  final AtomicInteger writes = new AtomicInteger();
  volatile OptionalLong clearable = OptionalLong.of(1);
  volatile Hook beforePersist = () -> {};
  volatile Hook duringFlush = () -> {};

  private final byte[] slot;

  FakeSlotStorage(BitmapGeometry geometry) {
    slot = new byte[(int) geometry.strideBytes()];
  }

  static BitmapHeader headerOf(BitmapGeometry geometry) {
    return BitmapHeader.builder()
        .syncSize(geometry.syncSizeSectors())
        .chunksize(geometry.chunkBytes())
        .build();
  }

  WriteIntentBitmap bitmap(BitmapGeometry geometry) {
    return new WriteIntentBitmap(geometry, headerOf(geometry), this, Env.system());
  }

  @Override
  public void writePages(List<BitmapPage> pages) throws IOException {
    List<String> indices = new ArrayList<>();
    pages.forEach(page -> indices.add("" + page.index()));
    log.add("write " + String.join(" ", indices));
    writes.incrementAndGet();
    beforePersist.run();
    synchronized (slot) {
      pages.forEach(p -> p.image().duplicate().get(slot, (int) p.offsetBytes(), BitmapPage.BYTES));
    }
  }

  @Override
  public void flushMembers() throws IOException {
    log.add("flush");
    duringFlush.run();
  }

  @Override
  public OptionalLong clearableAtEvents() {
    return clearable;
  }

  boolean bit(long chunk) {
    return bitIn(image(), chunk);
  }

  static boolean bitIn(byte[] slot, long chunk) {
    return (slot[(int) (BitmapGeometry.HEADER_BYTES + chunk / 8)] & (1 << (chunk % 8))) != 0;
  }

  byte[] image() {
    synchronized (slot) {
      return slot.clone();
    }
  }

  BitmapHeader header() {
    return headerIn(image());
  }

  static BitmapHeader headerIn(byte[] slot) {
    return ((BitmapHeaderReadResult.Valid) BitmapHeaderCodec.decode(ByteBuffer.wrap(slot)))
        .header();
  }

  static long eventsClearedIn(byte[] slot) {
    return ByteBuffer.wrap(slot).order(ByteOrder.LITTLE_ENDIAN).getLong(32);
  }

  /** Returns the bits in an image of a slot, in the form in which they are loaded. */
  static ByteBuffer bitsIn(byte[] slot, BitmapGeometry geometry) {
    return ByteBuffer.wrap(slot, BitmapGeometry.HEADER_BYTES, (int) geometry.bitmapBytes());
  }
}
