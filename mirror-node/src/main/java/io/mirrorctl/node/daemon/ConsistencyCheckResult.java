package io.mirrorctl.node.daemon;

/**
 * The outcome of a check, which compares an array's members. An interrupted check can be resumed.
 *
 * @param found the findings of this run
 * @param resumedAtBytes the offset up to which an earlier run had checked the array
 * @param recorded the findings that remain recorded afterwards, including earlier ones
 */
public record ConsistencyCheckResult(
    ScrubResult found, long resumedAtBytes, DamageReport recorded) {}
