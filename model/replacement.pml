/* The rules for a server that joins while its predecessor is missing (docs/explanation/protocol.md, "Claims").
 *
 * Property: the address is never leased to two clients at once (the assertion in grant).
 *
 * The old server leases one address of its share to client 1, unheard or with a replica at the survivor. The newcomer
 * never meets the old server. The survivor and the newcomer lease the address to client 2 as soon as their rules allow.
 * Any message may be lost, and the survivor may be off at any time. README.md lists the assumptions.
 */

#ifndef RETURNS
#define RETURNS 0 /* 1: the old server starts again during the wait, and only the survivor hears it */
#endif

#ifndef RESERVED
#define RESERVED 0 /* 1: the address was reserved for client 1, until the operator removed that reservation */
#endif

/* Each rule can be left out with -DWITHOUT=NAME. */
#define UNMET_KEEPS_SHARE 1        /* the newcomer claims nothing unasked until the old server is declared down */
#define UNMET_WAITS_LEAD 2         /* nor for a lead time after that */
#define UNCOVERED_WAITS_LEASE 3    /* nor for a lease time, unless that loss is covered */
#define ARBITER_REFUSES 4          /* the survivor consents to no claim before its own wait is over */
#define COVER_COMPARES 5           /* a loss is covered only after a comparison with the live partner */
#define COVER_NEEDS_CONFIRMED 6    /* an unconfirmed survivor does not tell that the loss is covered */
#define UNVOUCHED_WAITS_LEASE 7    /* beside such a survivor, the newcomer covers the loss only after a lease time */
#define TWO_LOSSES 8               /* so it does if the survivor is down too */
#define NEWCOMER_CONFIRMS_NOBODY 9 /* until it has covered the loss, the newcomer does not confirm the survivor */
#define CLAIM_NEEDS_LEASE_TIME 10  /* before it has the configuration, the newcomer claims nothing unasked */
#define COVER_NEEDS_LEASE_TIME 11  /* nor does it cover the loss by waiting */
#define RESERVED_WAITS 12          /* the newcomer binds a reserved address only when it could claim the block unasked */
#define NEWCOMER_ASKS 13           /* for a lease time after the loss, it still asks a survivor that it can reach */
#define COVER_WAITS_LONGEST 14     /* a wait covers the loss only after the longest lease time of all subnets */
#define KEEPS_LOSS_ON_RECORD 15    /* until it has covered the loss, the newcomer releases no block that lists it */
#define FORMER_HOST_IS_BOUND 16    /* the host of a removed reservation counts as the holder of an ended binding */
/* An assumption, which can be left out in the same way. */
#define DECLARED_STAYS_OFF 17      /* the old server does not run unheard after it was declared down */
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
#define SHORT_LEASE 2 /* of a server without the configuration, or of the subnet in which the replica set is */

typedef Server {
    bit runs;
    bit knows_binding; /* of client 1; failover.pml has the rules for its end */
    bit is_old_down;
    byte down_for; /* ticks since that loss */
}

Server survivor, newcomer;
bit old_runs = 1;
bit old_may_serve_alone; /* it may count the survivor as stopped or down, and grant full leases without a replica */
bit has_returned; /* the survivor then keeps running, and the newcomer can reach it */

/* The survivor's. */
bit is_confirmed = 1;
byte protected_for; /* ticks; the wait after a declaration by an unconfirmed server */

/* The newcomer's. */
bit is_configured, owns_block, is_covered;
bit has_compared; /* with the survivor, since the last change of the replica set */
bit is_vouched_for; /* the survivor was confirmed at their last comparison */
bit is_survivor_down;
byte survivor_down_for;

/* The ground truth. */
byte holder, holder_remaining;

#define STEP d_step {
#define END }

#define less(a) (a - (a > 0))
#define more(a) (a + (a < LEASE))
#define larger(a, b) (a > b -> a : b)
#define lease_time (is_configured -> LEASE : SHORT_LEASE)
#define cover_time (RULE(COVER_WAITS_LONGEST) -> lease_time : SHORT_LEASE)
#define is_declared (survivor.is_old_down || newcomer.is_old_down)
#define survivor_has_waited (survivor.is_old_down && !protected_for \
    && survivor.down_for >= (is_confirmed -> LEAD : LEASE))
#define newcomer_has_waited (NEEDS(CLAIM_NEEDS_LEASE_TIME, is_configured) \
    && (newcomer.is_old_down || !RULE(UNMET_KEEPS_SHARE)) \
    && (!newcomer.is_old_down || NEEDS(UNMET_WAITS_LEAD, newcomer.down_for >= LEAD) \
        && NEEDS(UNCOVERED_WAITS_LEASE, is_covered || newcomer.down_for >= lease_time)))
#define is_free(server) (!server.knows_binding && NEEDS(FORMER_HOST_IS_BOUND, !RESERVED || server.down_for >= LEASE))
#define has_full_copy (is_survivor_down -> !RULE(TWO_LOSSES) : NEEDS(UNVOUCHED_WAITS_LEASE, is_vouched_for))
#define has_outwaited_losses (NEEDS(COVER_NEEDS_LEASE_TIME, is_configured) && newcomer.down_for >= cover_time \
    && (!is_survivor_down || survivor_down_for >= cover_time))

inline grant(client, ticks) {
    assert(holder_remaining == 0 || holder == client);
    printf("the server grants %d ticks to client %d\n", ticks, client);
    holder = client;
    holder_remaining = larger(ticks, holder_remaining)
}

inline learn_loss(to, from) {
    if
    :: from.is_old_down && !to.is_old_down -> to.is_old_down = 1; to.down_for = from.down_for
    :: else
    fi
}

inline compare() {
    learn_loss(newcomer, survivor);
    learn_loss(survivor, newcomer);
    newcomer.knows_binding = newcomer.knows_binding || survivor.knows_binding;
    is_survivor_down = 0;
    survivor_down_for = 0;
    has_compared = 1;
    is_vouched_for = is_confirmed;
    is_covered = is_covered || newcomer.is_old_down && NEEDS(COVER_NEEDS_CONFIRMED, is_confirmed);
    is_confirmed = is_confirmed || NEEDS(NEWCOMER_CONFIRMS_NOBODY, is_covered)
}

active proctype old_server() {
end:
    do
    :: STEP old_runs ->
        printf("the old server leases the address unheard\n");
        grant(1, (old_may_serve_alone || RESERVED -> LEASE : LEAD)) END
    :: STEP old_runs && survivor.runs && !survivor.is_old_down ->
        printf("the old server leases the address, and synchronises with the survivor\n");
        survivor.knows_binding = 1;
        is_confirmed = 1;
        old_may_serve_alone = 0;
        grant(1, LEASE) END
    :: STEP RETURNS && survivor.runs && survivor.is_old_down && !survivor_has_waited && is_confirmed && !owns_block &&
            holder != 2 && survivor.down_for + LEAD <= LEASE && newcomer.down_for + LEAD <= LEASE ->
        printf("the old server runs again, and the survivor hears its beacons\n");
        has_returned = 1;
        protected_for = LEASE;
        grant(1, LEAD) END
    :: STEP old_runs ->
        printf("the old server fails\n");
        old_runs = 0 END
    :: STEP !old_runs && NEEDS(DECLARED_STAYS_OFF, !is_declared) ->
        printf("the old server starts\n");
        old_runs = 1 END
    od
}

active proctype surviving_server() {
    survivor.runs = 1;
end:
    do
    :: STEP survivor.runs && !has_returned ->
        printf("the survivor crashes\n");
        survivor.runs = 0 END
    :: STEP survivor.runs && !has_returned ->
        printf("the survivor stops cleanly\n");
        survivor.runs = 0;
        is_confirmed = 0;
        old_may_serve_alone = 1 END
    :: STEP !survivor.runs ->
        printf("the survivor starts\n");
        survivor.runs = 1 END
    :: STEP survivor.runs && !old_runs && !survivor.is_old_down ->
        printf("the survivor declares the old server down\n");
        survivor.is_old_down = 1;
        protected_for = (is_confirmed -> 0 : LEASE) END
    :: STEP survivor.runs && !is_confirmed && survivor_has_waited ->
        printf("the survivor has outwaited its absence\n");
        is_confirmed = 1 END
    :: STEP survivor.runs && survivor_has_waited && is_free(survivor) ->
        printf("the survivor leases the address\n");
        grant(2, LEASE) END
    od
}

active proctype new_server() {
end:
    do
    :: STEP survivor.runs ->
        printf("the newcomer compares with the survivor, and joins if it is new\n");
        newcomer.runs = 1;
        compare() END
    :: STEP newcomer.runs && !is_configured ->
        printf("the newcomer gets the configuration\n");
        is_configured = 1 END
    :: STEP newcomer.runs && !old_runs && !newcomer.is_old_down ->
        printf("the newcomer declares the old server down\n");
        newcomer.is_old_down = 1;
        has_compared = 0 END
    :: STEP newcomer.runs && !survivor.runs && !is_survivor_down ->
        printf("the newcomer declares the survivor down\n");
        is_survivor_down = 1 END
    :: STEP newcomer.is_old_down && !is_covered && (is_survivor_down || NEEDS(COVER_COMPARES, has_compared)) &&
            (has_full_copy || has_outwaited_losses) ->
        printf("the newcomer covers the loss\n");
        is_covered = 1 END
    :: STEP newcomer.runs && newcomer_has_waited &&
            NEEDS(NEWCOMER_ASKS, !has_returned || newcomer.down_for >= lease_time) ->
        printf("the newcomer claims the block unasked, or takes its half\n");
        owns_block = 1 END
    :: STEP newcomer.runs && survivor.runs && NEEDS(ARBITER_REFUSES, survivor_has_waited) && !survivor.knows_binding ->
        printf("the newcomer claims the block with the survivor's consent\n");
        owns_block = 1 END
    :: STEP is_configured && is_survivor_down && newcomer.is_old_down && newcomer.down_for >= SHORT_LEASE &&
            NEEDS(KEEPS_LOSS_ON_RECORD, is_covered) && !has_returned ->
        printf("the newcomer releases its blocks in the other subnet, forgets the loss, and claims this block\n");
        owns_block = 1 END
    :: STEP is_configured && owns_block && is_free(newcomer) ->
        printf("the newcomer leases the address\n");
        grant(2, LEASE) END
    :: STEP !has_returned && is_configured && NEEDS(RESERVED_WAITS, newcomer_has_waited) && is_free(newcomer) ->
        printf("the newcomer binds the address, which was reserved without the old server\n");
        grant(2, LEASE) END
    od
}

active proctype clock() {
end:
    do
    :: STEP
        printf("tick\n");
        survivor.down_for = (survivor.is_old_down -> more(survivor.down_for) : 0);
        newcomer.down_for = (newcomer.is_old_down -> more(newcomer.down_for) : 0);
        survivor_down_for = (is_survivor_down -> more(survivor_down_for) : 0);
        protected_for = less(protected_for);
        if /* off for a lead time */
        :: !survivor.runs -> is_confirmed = 0; old_may_serve_alone = 1
        :: else
        fi;
        holder_remaining = less(holder_remaining);
        holder = (holder_remaining -> holder : 0) END
    od
}
