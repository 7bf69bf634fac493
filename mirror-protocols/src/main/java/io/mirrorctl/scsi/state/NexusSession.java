package io.mirrorctl.scsi.state;

/**
 * One life of a nexus, from its login to its loss: a later one with the same ports is another.
 *
 * @param registrant its ports
 * @param head incarnation of the head that serves it, unique among all that ever served the unit
 * @param number tells the sessions of that head apart
 */
public record NexusSession(Registrant registrant, long head, long number) {}
