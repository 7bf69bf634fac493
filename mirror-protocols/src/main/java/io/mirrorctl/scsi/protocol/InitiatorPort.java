package io.mirrorctl.scsi.protocol;

/**
 * A SCSI initiator port, which is the initiator's end of a path.
 *
 * @param name the name of the initiator, such as {@code iqn.1993-08.org.debian:01:host}
 * @param isid the 48-bit identifier that distinguishes the initiator's sessions
 */
public record InitiatorPort(String name, long isid) {

  /** Returns the SCSI name of the port: {@code NAME,i,0xISID}. */
  @Override
  public String toString() {
    return "%s,i,0x%012x".formatted(name, isid);
  }
}
