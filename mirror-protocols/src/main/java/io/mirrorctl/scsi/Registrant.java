package io.mirrorctl.scsi;

/**
 * A nexus as persistent reservations know it: the same after each login by these ports.
 *
 * @param initiator whose key it is
 * @param port by which it comes
 */
public record Registrant(InitiatorPort initiator, TargetPort port) {}
