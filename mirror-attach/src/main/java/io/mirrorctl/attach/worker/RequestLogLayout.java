package io.mirrorctl.attach.worker;

import static io.mirrorctl.attach.worker.RequestLog.PAGE_BYTES;

import java.io.IOException;

/**
 * The positions of the header, the slots and the data pages in a {@link RequestLog}.
 *
 * <p>The <i>capacity</i> of a log is the number of data pages, and also of slots, that can hold
 * acknowledged writes. The pages and slots of the reserve follow them. The rest of the file is not
 * in use.
 */
enum RequestLogLayout {
  /** The layout "mctllog2", whose header contains the current capacity. */
  ELASTIC(0x32676f6c6c74636dL, 512, 32768, 512),
  /**
   * The layout "mctllog3" of shared attachments, which adds the times of the {@link IoDeadline} to
   * the header and the slots. A worker of an earlier release refuses it, and thus cannot replay
   * acknowledged writes over those of other hosts.
   */
  SHARED(0x33676f6c6c74636dL, 512, 32768, 512);

  static final int SLOT_BYTES = 160;

  /** The first eight bytes of the log. */
  final long magic;

  final int minCapacity;
  final int maxCapacity;
  final int reserve;

  RequestLogLayout(long magic, int minCapacity, int maxCapacity, int reserve) {
    this.magic = magic;
    this.minCapacity = minCapacity;
    this.maxCapacity = maxCapacity;
    this.reserve = reserve;
  }

  /** Returns the layout of a file, given its magic number and its size. */
  static RequestLogLayout of(long magic, long bytes) throws IOException {
    for (RequestLogLayout layout : values()) {
      if (layout.magic == magic && layout.bytes() == bytes) {
        return layout;
      }
    }
    throw new IOException(
        "the request log has an unknown layout; reinstall the release that was running when the array was attached");
  }

  int slotStart(int slot) {
    return PAGE_BYTES + slot * SLOT_BYTES;
  }

  int pageStart(int page) {
    return slotStart(maxCapacity + reserve) + page * PAGE_BYTES;
  }

  int bytes() {
    return pageStart(maxCapacity + reserve);
  }
}
