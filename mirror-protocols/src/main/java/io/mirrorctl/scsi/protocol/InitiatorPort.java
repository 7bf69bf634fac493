package io.mirrorctl.scsi.protocol;

/**
 * An initiator's end of a path.
 *
 * @param name of the initiator, such as {@code iqn.1993-08.org.debian:01:host}
 * @param isid what tells its sessions apart, 48 bits
 */
public record InitiatorPort(String name, long isid) {

  /** As SCSI names it: {@code NAME,i,0xISID}. */
  @Override
  public String toString() {
    return "%s,i,0x%012x".formatted(name, isid);
  }
}
