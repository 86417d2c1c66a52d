/* The wait for a lost partner's unclaimed share among three partners (docs/explanation/protocol.md, the Takeover rule).
 *
 * Property: the address is never leased to two clients at once (the assertion in the waiter's last step).
 *
 * The owner claims a block and leases its address to client 1, perhaps unheard by the waiter. The lease has its full
 * length once the witness stores it. The waiter leases the address to client 2 when its wait is over.
 */

/* Each rule can be left out with -DWITHOUT=NAME. */
#define CUT_OFF_WAITS_LEASE 1 /* the wait is a lease time if the witness is missing too */
#define WITNESS_WAS_OFF 2     /* unless it was declared down before the last contact with the owner */
#define WITNESS_TELLS 3       /* a witness that returns shortens the wait only by a comparison */
/* An assumption, which can be left out in the same way. */
#define DECLARED_STAYS_OFF 4  /* a witness that was declared down does not run unheard */
#if defined(WITHOUT) && !WITHOUT
#error WITHOUT names no rule or assumption
#endif
#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(name) (WITHOUT != name)
#define NEEDS(name, condition) (WITHOUT == name || (condition))

#define LEAD 1 /* ticks */
#define LEASE 3

bit owner_runs = 1, witness_runs = 1;
bit witness_knows, waiter_knows; /* the binding of client 1; failover.pml has the rules for its end */

/* The waiter's. */
bit is_witness_reachable = 1, is_witness_down;
bit has_heard_owner_since; /* the witness was declared down */
bit is_owner_down, is_long;
byte down_for;

/* The ground truth. */
byte holder_remaining;

#define STEP d_step {
#define END }

#define is_second_copy_missing (!is_witness_reachable && !(is_witness_down && NEEDS(WITNESS_WAS_OFF, has_heard_owner_since)))

active proctype owner() {
end:
    do
    :: STEP owner_runs ->
        printf("the owner leases the address to client 1\n");
        holder_remaining = (witness_knows || waiter_knows -> LEASE : LEAD) END
    :: STEP owner_runs && witness_runs && holder_remaining ->
        printf("the witness stores the lease\n");
        witness_knows = 1 END
    :: STEP owner_runs ->
        printf("the owner synchronises with the waiter\n");
        waiter_knows = waiter_knows || witness_knows || holder_remaining;
        has_heard_owner_since = is_witness_down END
    :: STEP owner_runs ->
        printf("the owner fails\n");
        owner_runs = 0 END
    od
}

active proctype witness() {
end:
    do
    :: STEP witness_runs || NEEDS(DECLARED_STAYS_OFF, !is_witness_down) ->
        printf("the witness stops or starts\n");
        witness_runs = !witness_runs END
    :: STEP
        printf("the witness becomes unreachable\n");
        is_witness_reachable = 0 END
    :: STEP witness_runs || is_witness_down ->
        printf("the witness runs, and answers the waiter\n");
        witness_runs = 1;
        is_witness_reachable = 1;
        is_witness_down = 0;
        has_heard_owner_since = 0;
        waiter_knows = waiter_knows || witness_knows && RULE(WITNESS_TELLS);
        is_long = 0 END
    od
}

active proctype waiter() {
end:
    do
    :: STEP !witness_runs && !is_witness_reachable ->
        printf("the witness is declared down\n");
        is_witness_down = 1 END
    :: STEP !owner_runs && !is_owner_down && (witness_runs || !is_witness_reachable) ->
        printf("the owner is declared down\n");
        is_owner_down = 1;
        waiter_knows = waiter_knows || is_witness_reachable && witness_knows;
        is_long = RULE(CUT_OFF_WAITS_LEASE) && is_second_copy_missing END
    :: STEP is_owner_down && down_for >= (is_long -> LEASE : LEAD) && !waiter_knows ->
        printf("the waiter leases the address to client 2\n");
        assert(holder_remaining == 0) END
    :: STEP
        printf("tick\n");
        down_for = down_for + (is_owner_down && down_for < LEASE);
        holder_remaining = holder_remaining - (holder_remaining > 0) END
    od
}
