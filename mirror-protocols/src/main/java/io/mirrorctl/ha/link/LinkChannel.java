package io.mirrorctl.ha.link;

/** What a frame is about. */
public enum LinkChannel {
  /** The interlink itself. */
  LINK(0),
  /** SCSI commands that the other head is to carry out. */
  COMMANDS(1),
  /** Data, from one head's memory into the other's. */
  DATA(2),
  /** Messages between the supervisors. */
  SUPERVISOR(3);

  private final int number;

  LinkChannel(int number) {
    this.number = number;
  }

  /** As it is called on the wire. */
  int number() {
    return number;
  }
}
