// Package unhurried serves sources that keep their changes until these are acknowledged, although nobody waits for that. An ordinary receipt
// would make the agent send each renewal alone.
package unhurried
