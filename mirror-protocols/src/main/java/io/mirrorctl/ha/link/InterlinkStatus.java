package io.mirrorctl.ha.link;

import java.time.Instant;
import java.util.Optional;

/**
 * How a head is connected to the other one, for operators.
 *
 * @param since when it went up, or down
 * @param trouble why there was no connection when one was last tried; empty if it is up, or none
 *     was tried
 * @param connections that there have been so far
 */
public record InterlinkStatus(
    boolean up, Instant since, Optional<String> trouble, long connections) {}
