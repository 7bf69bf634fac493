package io.mirrorctl.iscsi;

import java.nio.ByteBuffer;

/**
 * What a login request says.
 *
 * @param flags byte 1 of its header
 * @param versionMin the lowest version that the initiator speaks
 * @param isid 48 bits
 * @param tsih 0 for a new session
 * @param text its data without padding
 */
record LoginRequest(int flags, int versionMin, long isid, int tsih, int cid, ByteBuffer text) {
  static final int TRANSIT = 0x80;
  static final int CONTINUE = 0x40;

  boolean transit() {
    return (flags & TRANSIT) != 0;
  }

  boolean continues() {
    return (flags & CONTINUE) != 0;
  }

  int stage() {
    return flags >> 2 & 3;
  }

  int nextStage() {
    return flags & 3;
  }
}
